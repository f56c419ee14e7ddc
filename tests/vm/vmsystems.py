"""
Systems that differ from the one on which a release is built. They have neither Python nor libcurl.

The tests drive them through a root shell on a serial port.
"""

import base64
import gzip
import os
import shutil
import socket
import subprocess

import vmdisk
import vmimage
import vmlib
import vmrelease

RECIPE = 1  # counts changes of the functions that make images
PACKAGES = ["ca-certificates", "dbus", "iproute2", "kmod", "procps", "systemd", "systemd-sysv", "tzdata", "udev"]
ARM_KERNEL = "linux-image-arm64-16k"
ARM_RELEASE = "trixie"
# On a busy host, the emulator is too slow for systemd's usual timeouts.
SYSTEMD_WORDS = ("systemd.default_timeout_start_sec=1800 systemd.service_watchdogs=0 systemd.getty_auto=0 "
                 "systemd.mask=getty.target systemd.mask=systemd-logind.service systemd.mask=timers.target")
ADDRESS, ROUTER = "10.88.0.11", "10.88.0.1"  # as in vmdisk.settle()


def make_disk(into):
    """Turns the directory `root` into a disk, and removes the files that were only needed to make it."""
    vmimage.call("truncate", "-s", vmdisk.DISK, into / "disk")
    vmimage.call("mke2fs", "-q", "-t", "ext4", "-d", into / "root", into / "disk")
    for directory in ("root", "apt", "packages"):
        shutil.rmtree(into / directory, ignore_errors=True)


def debian_recipe(release, kernel_release):
    return "systems", RECIPE, release, kernel_release, PACKAGES, vmdisk.BOOT_MODULES


def debian_image(release, kernel_release):
    """Returns the image of a Debian release with systemd, and the cloud kernel of `kernel_release`."""
    def make(into):
        root = into / "root"
        vmimage.call("debootstrap", "--variant=minbase", "--merged-usr", "--include=" + ",".join(PACKAGES), release,
                     root, vmimage.mirror(vmimage.codename()))
        version = vmimage.make_kernel(into, root, vmdisk.apt_of(kernel_release, into))
        vmimage.copy_boot_modules(into, root, version, vmdisk.BOOT_MODULES)
        vmdisk.settle(root)
        shutil.rmtree(root / "var/cache/apt")
        make_disk(into)
    return vmimage.kept(debian_recipe(release, kernel_release), make)


def arm_recipe():
    return "systems", RECIPE, ARM_RELEASE, ARM_KERNEL


def make_arm(into):
    """Only unpacks packages, because an emulated installer would take many minutes."""
    root, packages = into / "root", into / "packages"
    apt = vmdisk.apt_of(ARM_RELEASE, into, "arm64")
    packages.mkdir()
    for package in ("busybox-static", vmimage.kernel_package(ARM_KERNEL, apt)):
        vmimage.call("dpkg-deb", "-x", vmimage.download(package, packages, apt), root)
    for directory in ("bin", "sbin", "lib"):
        (root / "usr" / directory).mkdir(exist_ok=True)
        (root / directory).symlink_to("usr/" + directory)
    (modules,) = (root / "usr/lib/modules").iterdir()
    for directory in [modules / "kernel/sound", *(modules / "kernel/drivers").iterdir(),
                      *(modules / "kernel/drivers/net").glob("*/")]:
        if directory.name not in ("block", "net", "virtio", "vxlan"):
            shutil.rmtree(directory, ignore_errors=True)
    for packed in modules.rglob("*.ko.xz"):
        vmimage.call("xz", "-d", packed)
    vmimage.call("depmod", "-b", root, modules.name)
    shutil.move(next((root / "boot").glob("vmlinuz-*")), into / "vmlinuz")
    shutil.copy(root / "usr/bin/busybox", into)
    (into / "boot").mkdir()
    needed = vmimage.call("modprobe", "-d", root, "-S", modules.name, "--show-depends", "-a", *vmdisk.BOOT_MODULES)
    paths = dict.fromkeys(line.split()[1] for line in needed.splitlines() if line.startswith("insmod "))
    for i, path in enumerate(paths):
        shutil.copy(path, into / "boot" / f"{i:02}.ko")
    make_disk(into)


def arm_image():
    """Returns the image of an arm64 system with 16 KiB pages, whose only program is a static BusyBox."""
    return vmimage.kept(arm_recipe(), make_arm)


class System(vmlib.Machine):
    """A running system on the LAN of a vmsite.Router. Its second disk, /dev/vdb, is the release's tar archive."""

    arch = "amd64"
    init = "init-disk.sh"
    tools = ("docker-registry", "openssl")

    def __init__(self, work, words=""):
        # The release's launcher maps programs itself, so it must be tested with random addresses.
        super().__init__(work, processors=1, words="sysctl.kernel.randomize_va_space=2 " + words)
        self.line = None

    @classmethod
    def missing(cls, recipe):
        """Returns the reason why this system cannot run here, or None."""
        for tool in cls.tools:
            if not shutil.which(tool):
                return f"needs {tool} (deploy/deps --tests)"
        if not os.path.exists("/dev/net/tun"):
            return "needs /dev/net/tun"
        return vmimage.missing(recipe) if os.environ.get("SHOAL_DIST") else vmlib.missing(recipe)

    def busybox(self):
        return shutil.which("busybox")

    def hardware(self, _image):
        return [word for name in ("disk", "release.tar")
                for word in ("-drive", f"file={self.work / name},format=raw,if=virtio,cache=unsafe")]

    def release_unzip(self):
        """Decompresses the tarball on the host, which is much faster than in the emulator."""
        (self.work / "release.tar").write_bytes(gzip.decompress(vmrelease.tarball(self.arch).read_bytes()))

    def pack(self, image):
        tree = self.work / "tree"
        for directory in "bin dev proc sys root shoal/checks".split():
            (tree / directory).mkdir(parents=True)
        shutil.copytree(image / "boot", tree / "modules")
        for source, target in ((self.busybox(), "bin/busybox"), (self.busybox(), "shoal/busybox"),
                               (vmlib.HERE / "guest" / self.init, "init"),
                               (vmlib.HERE / "guest/shell.sh", "shoal/checks/shell.sh"),
                               (vmlib.HERE / "guest/shell.service", "shoal/checks/story.service")):
            shutil.copy(source, tree / target)
        (tree / "init").chmod(0o755)
        vmlib.pack(tree, self.work / "initrd")
        shutil.rmtree(tree)

    def power_on(self, router):
        """Boots the system. It runs until the router's ExitStack is closed."""
        image, stack, tap = self.image(), router.stack, router.port("system")
        self.pack(image)
        self.release_unzip()
        vmimage.call("cp", "--sparse=always", image / "disk", self.work / "disk")
        stack.callback((self.work / "disk").unlink)
        ours, theirs = socket.socketpair()
        with ours, theirs, open(self.work / "qemu.log", "wb") as log:
            process = stack.enter_context(subprocess.Popen(
                [*self.emulator(), "-accel", vmlib.EMULATOR, "-cpu", self.cpu, "-m", str(vmlib.MEMORY_MB),
                 "-nographic", "-no-reboot", "-nodefaults", "-kernel", image / "vmlinuz",
                 "-initrd", self.work / "initrd",
                 "-append", f"{vmlib.KERNEL_WORDS} {self.words}", *self.hardware(image),
                 "-chardev", f"file,id=console,path={self.work / 'console.log'}",
                 "-chardev", f"socket,id=shell,fd={theirs.fileno()}",
                 "-netdev", f"tap,id=lan,fd={tap.fileno()}", "-device", "virtio-net-pci,netdev=lan,romfile="],
                pass_fds=(theirs.fileno(), tap.fileno()), stdin=subprocess.DEVNULL, stdout=log, stderr=log))
            stack.callback(process.kill)
            ours.settimeout(vmlib.BOOT_S)
            self.line = stack.enter_context(ours.makefile("rwb"))
        self.response()

    def response(self):
        line = self.line.readline()
        assert line, "the system has stopped\n" + self.last_words()
        status, _, output = line.partition(b" ")
        return int(status), base64.b64decode(output).decode(errors="replace").strip()

    def attempt(self, script):
        """Runs a script with `sh -e`. Returns its exit status and all its output."""
        self.line.write(base64.b64encode(script.encode()) + b"\n")
        self.line.flush()
        return self.response()

    def sh(self, script):
        status, output = self.attempt(script)
        assert status == 0, f"{script}\nfailed with status {status}:\n{output}"
        return output

    def write(self, path, text):
        self.sh(f"mkdir -p {os.path.dirname(path)}; cat >{path} <<'END'\n{text}\nEND")


class Debian(System):
    def __init__(self, work, release, kernel_release):
        super().__init__(work, "console=ttyS0 " + SYSTEMD_WORDS)
        self.releases = release, kernel_release

    def image(self):
        return debian_image(*self.releases)

    def emulator(self):
        return ["qemu-system-x86_64", "-serial", "chardev:console", "-serial", "chardev:shell"]


class Arm(System):
    """Has the page size and the cgroup controllers of a Raspberry Pi 5."""

    arch = "arm64"
    cpu = "cortex-a76"
    init = "init-busybox.sh"
    tools = (*System.tools, "qemu-system-aarch64", "depmod")

    def __init__(self, work):
        super().__init__(work, "console=ttyAMA0 cgroup_disable=memory")

    def image(self):
        return arm_image()

    def busybox(self):
        return self.image() / "busybox"

    def emulator(self):
        return ["qemu-system-aarch64", "-machine", "virt", "-serial", "chardev:console",
                "-device", "pci-serial,chardev=shell", "-device", "virtio-rng-pci"]
