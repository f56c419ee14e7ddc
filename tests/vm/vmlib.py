"""
Boots the virtual machine once for a list of checks and hands back what each of them said. A check
is a function check_NAME() in a file under guest/; the host finds them by reading the file. The
machine is emulated in software: an order of magnitude slower than the host, and needs no right.
"""

import ast
import json
import os
import pathlib
import shutil
import subprocess
import time

import vmimage

HERE = pathlib.Path(__file__).resolve().parent
BUILD = pathlib.Path(os.environ.get("SHOAL_BUILD", vmimage.TOP / "build"))
PROGRAMS = ["shoal", "shoald", "shoal-oci", "shoal-shim", "shoal-init", "shoal-log", "shoal-compose", "shoal-unpack"]
# Of tests/host: what drives shoal-oci and shoald there does here.
HOST_LIBS = ["../waiting.py", "cgrouplib.py", "ocilib.py", "shimlib.py", "shoaldlib.py"]
BOOT_S = 1800  # bound of what a machine does from one boot to the next
MEMORY_MB = 1024
# One thread for all processors. With one each, QEMU 7.2 may go on running code that the kernel has rewritten (as for
# the first quota of processor time): the machine then panics, or hangs without a word.
EMULATOR = "tcg,thread=single"
# On a busy host, the emulated timer misses the kernel's check at boot, which then panics.
KERNEL_WORDS = "panic=-1 quiet loglevel=4 random.trust_cpu=on no_timer_check"
# These save CPU time. With fixed addresses, the emulator need not translate a program again for each process.
KERNEL_WORDS += " mitigations=off cryptomgr.notests init_on_alloc=0 norandmaps"
AGAIN = "boot: "  # begins a line, among the wanted checks, with a command that boots the machine again
IMAGE = "vm:1"  # a small one that lies at /shoal/image.tar
# The machine's root has the C library of its own, which is this Debian's as well.
LIBC = ("linux-vdso", "ld-linux", "libc.so", "libm.so", "libpthread", "libdl.so", "librt.so",
        "libresolv.so")


def missing(recipe=None):
    """Why the checks cannot run here; None when they can. `recipe`: as for vmimage.missing()."""
    for name in PROGRAMS:
        if not (BUILD / "bin" / name).exists():
            return "needs a built %s (deploy/build)" % name
    return vmimage.missing(recipe)


def checks(*files):
    """["file:NAME", ...] of the files under guest/, in the order in which they stand there."""
    found = []
    for file in files:
        tree = ast.parse((HERE / "guest" / (file + ".py")).read_text())
        found += ["%s:%s" % (file, f.name[len("check_"):]) for f in tree.body
                  if isinstance(f, ast.FunctionDef) and f.name.startswith("check_")]
    return found


def copy_libraries(program, into):
    # ldd fails for a static program, which needs none.
    later = {"LD_PRELOAD": "libcurl.so.4"} if os.path.basename(program) == "shoald" else {}  # loaded on first use
    listed = subprocess.run(["ldd", program], env=os.environ | later, capture_output=True, text=True, check=False)
    for line in listed.stdout.splitlines():
        words = line.split()
        if len(words) > 2 and words[1] == "=>" and not words[0].startswith(LIBC):
            shutil.copy(words[2], into / words[0])


def fill(tree, image, wanted, init):
    """What the kernel unpacks at its start: busybox, modules, our programs and the checks."""
    for folder in "bin dev proc sys low root modules shoal/bin shoal/lib shoal/checks shoal/units".split():
        (tree / folder).mkdir(parents=True)
    shutil.copy(shutil.which("busybox"), tree / "bin/busybox")
    shutil.copy(HERE / "guest" / init, tree / "init")
    (tree / "init").chmod(0o755)
    for module in (image / "boot").iterdir():
        shutil.copy(module, tree / "modules")
    for name in PROGRAMS:
        shutil.copy(BUILD / "bin" / name, tree / "shoal/bin")
        if name in ("shoal", "shoald"):
            copy_libraries(BUILD / "bin" / name, tree / "shoal/lib")
    vmimage.call(vmimage.TOP / "deploy/mkimage", IMAGE, tree / "shoal/image.tar")
    for name in "shoald.service", "shoald.socket", "shoal.slice", "shoal-containers.service":
        shutil.copy(vmimage.TOP / "deploy" / name, tree / "shoal/units")
    for name in HOST_LIBS:
        shutil.copy(vmimage.TOP / "tests/host" / name, tree / "shoal/checks")
    for path in (HERE / "guest").glob("*.*"):
        shutil.copy(path, tree / "shoal/checks")
    (tree / "shoal/wanted").write_text("".join(w + "\n" for w in wanted))


def pack(tree, to):
    """As the kernel wants it: "newc", owned by root, in no hurry to be small."""
    names = sorted(str(p.relative_to(tree)) for p in tree.rglob("*"))
    with open(to, "wb") as out:
        subprocess.run([shutil.which("busybox"), "cpio", "-o", "-H", "newc"], cwd=tree,
                       input="\n".join(names).encode() + b"\n", stdout=out,
                       stderr=subprocess.DEVNULL, timeout=60, check=True)


class Machine:
    """One run: its files lie in `work`, console.log with what the kernel said among them."""

    init = "init.sh"
    cpu = "qemu64,+rdrand"  # emulated vector instructions are slow
    limit_s = BOOT_S

    def __init__(self, work, processors=2, systemd=False, words=""):
        self.work = pathlib.Path(work)
        self.lasted = []  # seconds, of each boot
        self.processors = processors
        self.systemd = systemd  # the first process, which runs the checks as a service
        self.words = words      # for the kernel, and for systemd, which reads them too

    def image(self):
        return vmimage.image()

    def hardware(self, image):
        return ["-drive", "file=%s,format=raw,if=virtio,readonly=on" % (image / "root.squashfs")]

    def add(self, _into):
        """What else this kind of machine finds at /shoal."""

    def command(self, image, results):
        return ["qemu-system-x86_64", "-accel", EMULATOR, "-cpu", self.cpu,
                "-smp", str(self.processors), "-m", str(MEMORY_MB), "-nographic", "-no-reboot",
                "-nodefaults", "-kernel", str(image / "vmlinuz"),
                "-initrd", str(self.work / "initrd"),
                "-append", f"console=ttyS0 {KERNEL_WORDS} {self.words}",
                *self.hardware(image),
                "-chardev", "file,id=console,append=on,path=%s" % (self.work / "console.log"),
                "-chardev", "file,id=results,append=on,path=%s" % results,
                "-serial", "chardev:console", "-serial", "chardev:results"]

    def boot(self, image, results):
        """Until it ends, as it does when it would boot again; how long that took is kept."""
        begin = time.monotonic()
        with subprocess.Popen(self.command(image, results), stdin=subprocess.DEVNULL,
                              stdout=open(self.work / "qemu.log", "wb"),
                              stderr=subprocess.STDOUT) as process:
            try:
                process.wait(self.limit_s)
            except subprocess.TimeoutExpired:
                pass
            finally:
                process.kill()
        self.lasted.append(time.monotonic() - begin)

    def prepare(self, wanted):
        """Makes its initial file system, and returns its image."""
        image = self.image()
        tree = self.work / "tree"
        fill(tree, image, wanted, self.init)
        self.add(tree / "shoal")
        if self.systemd:
            (tree / "shoal/systemd").touch()
        pack(tree, self.work / "initrd")
        shutil.rmtree(tree)
        return image

    def run(self, wanted):
        """{"file:NAME": {"ok": bool, "skip": text, "text": text, "seconds": n}}."""
        image, results = self.prepare(wanted), self.work / "results"
        for _ in range(1 + sum(line.startswith(AGAIN) for line in wanted)):
            self.boot(image, results)
            found = self.parse(results)
            refused = [one for one in found.items() if "refused" in one[1]]
            assert not refused, "the machine does not boot again, it was switched off: %s" % refused
        return found

    def parse(self, results):
        found = {}
        for line in results.read_text(errors="replace").splitlines() if results.exists() else []:
            try:
                one = json.loads(line)
                found[one.pop("name")] = one
            except ValueError:
                continue  # the line at which the machine ended
        return found

    def last_words(self):
        """For a check that said nothing: what the console and qemu said last."""
        text = ""
        for name in ("qemu.log", "console.log"):
            path = self.work / name
            text += "%s: %s\n" % (name, path.read_text(errors="replace")[-3000:]
                                  if path.exists() else "(none)")
        return text
