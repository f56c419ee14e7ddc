"""
The machine that the checks run in: Debian's cloud kernel and a root of this Debian, made once by
debootstrap and kept in the user's cache (CACHE). Knows nothing of what is checked: vmlib.py boots it. A change
of RECIPE, PACKAGES or BOOT_MODULES makes it anew.
"""

import fcntl
import functools
import hashlib
import os
import pathlib
import platform
import shutil
import subprocess

TOP = pathlib.Path(__file__).resolve().parents[2]
CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "shoal/vm"
RECIPE = 1  # counts changes of what is done below
PACKAGES = ["apparmor", "busybox-static", "dbus", "dbus-user-session", "iproute2", "kmod", "nftables", "procps",
            "python3", "python3-docker", "python3-pytest", "systemd", "uidmap", "wireguard-tools"]
# What the kernel needs to find its root; everything else is loaded in the root by modprobe.
BOOT_MODULES = ["virtio_pci", "virtio_blk", "squashfs", "overlay"]
TOOLS = {"qemu-system-x86_64": "qemu-system-x86", "debootstrap": "debootstrap",
         "mksquashfs": "squashfs-tools", "busybox": "busybox-static", "wget": "wget"}
MAKE_S = 1200  # bound of one step of the making, as much of it comes over the network


def missing(wanted=None):
    """
    Returns the reason why no VM can run here, or None. `wanted` is the recipe of the image, by default that of image().
    Privileges and the package mirror are needed only if that image is not in the cache.
    """
    if platform.machine() != "x86_64":
        return "the machine's kernel is amd64's, and this is " + platform.machine()
    if os.geteuid() != 0:
        return "needs root (debootstrap makes the machine's root)"
    for tool, package in TOOLS.items():
        if not shutil.which(tool):
            return "%s is not there: install %s (deploy/deps --tests does)" % (tool, package)
    if os_release("ID") != "debian" or not codename():
        return "needs a Debian release, from whose packages the VM image is built"
    return None if cached(wanted or recipe_of(PACKAGES)).is_dir() else cannot_build()


@functools.cache
def cannot_build():
    """Returns the reason why debootstrap would fail here, or None."""
    def works(*argv):
        return subprocess.run(argv, stdin=subprocess.DEVNULL, capture_output=True, check=False).returncode == 0

    if not works("unshare", "--mount", "sh", "-ec",
                 "mount -t proc proc /proc; mount -t tmpfs probe /dev; mknod /dev/null c 1 3; chroot / /bin/true"):
        return "cannot build the VM image: root may not mount, create devices or chroot here"
    try:
        url = mirror(codename())
    except AssertionError:
        return "cannot build the VM image: apt knows no package mirror for %s; run apt-get update" % codename()
    # debootstrap downloads with wget, so the same proxy settings apply.
    if not url.startswith("file:") and not works("wget", "--tries=1", "--timeout=30", "-O", os.devnull,
                                                 "%s/dists/%s/Release" % (url.rstrip("/"), codename())):
        return "cannot build the VM image: the package mirror %s is unreachable" % url
    return None


def call(*argv, **kw):
    kw.setdefault("stdin", subprocess.DEVNULL)
    # The runner's PATH does not exist inside a chroot.
    kw.setdefault("env", {**os.environ, "PATH": os.environ["PATH"] + ":/usr/sbin:/usr/bin"})
    r = subprocess.run([str(a) for a in argv], stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                       text=True, timeout=MAKE_S, check=False, **kw)
    assert r.returncode == 0, "%s failed with %d:\n%s" % (argv[0], r.returncode, r.stdout[-3000:])
    return r.stdout


def os_release(key):
    """Returns a field of /etc/os-release, or None."""
    for line in pathlib.Path("/etc/os-release").read_text().splitlines():
        if line.startswith(key + "="):
            return line.partition("=")[2].strip('"')
    return None


def codename():
    return os_release("VERSION_CODENAME")


def mirror(release):
    """The mirror that this machine's apt uses for the release itself."""
    lines = call("apt-get", "indextargets", "--format", "$(REPO_URI)", "Created-By: Packages",
                 "Codename: " + release).split()
    assert lines, "apt has no source of the suite %s" % release
    if lines[0].startswith("mirror+file:"):  # a list of mirrors, as in Debian's cloud images
        listed = pathlib.Path(lines[0].partition(":")[2]).read_text().splitlines()
        return next(line.split()[0] for line in listed if line.strip() and not line.startswith("#"))
    return lines[0]


def download(package, folder, apt=()):
    """The package's file, in the folder."""
    call("apt-get", *apt, "-o", "APT::Sandbox::User=root", "download", package, cwd=folder)
    return next(folder.glob(package + "_*.deb"))


def kernel_package(flavour, apt=()):
    """Returns the name of the package that holds the current kernel of a meta-package."""
    depends = call("apt-cache", *apt, "depends", flavour)
    names = [w.split()[-1] for w in depends.splitlines() if "Depends: linux-image-" in w]
    assert names, "apt knows no " + flavour
    return names[0]


def make_kernel(into, root, apt=()):
    """The kernel at `into`, its modules in the root; returns its version. `apt`: options of apt's programs."""
    packages = into / "packages"
    packages.mkdir()
    call("dpkg-deb", "-x", download(kernel_package("linux-image-cloud-amd64", apt), packages, apt), packages / "tree")
    tree = packages / "tree"
    modules = next(p for p in (tree / "lib/modules", tree / "usr/lib/modules") if p.is_dir())
    version = next(modules.iterdir()).name
    (root / "usr/lib/modules").mkdir(parents=True, exist_ok=True)
    shutil.copytree(modules / version, root / "usr/lib/modules" / version)
    for packed in (root / "usr/lib/modules").rglob("*.ko.xz"):
        call("xz", "-d", packed)
    call("chroot", root, "depmod", version)
    shutil.copy(next((tree / "boot").glob("vmlinuz-*")), into / "vmlinuz")
    shutil.rmtree(packages)
    return version


def copy_boot_modules(into, root, version, names):
    """boot/NN-name.ko, in the order in which they are to be loaded."""
    (into / "boot").mkdir()
    done = []
    for name in names:
        text = call("chroot", root, "modprobe", "-S", version, "--show-depends", name)
        for line in text.splitlines():
            path = line.split()[1] if line.startswith("insmod ") else None
            if path and path not in done:
                done.append(path)
    for i, path in enumerate(done):
        name = "%02d-%s" % (i, os.path.basename(path))
        shutil.copy(root / path.lstrip("/"), into / "boot" / name)


def make(into, packages):
    release = codename()
    root = into / "root"
    call("debootstrap", "--variant=minbase", "--include=" + ",".join(packages), release, root,
         mirror(release))
    version = make_kernel(into, root)
    copy_boot_modules(into, root, version, BOOT_MODULES)
    for junk in ("var/cache/apt", "var/lib/apt/lists", "usr/share/doc", "usr/share/man",
                 "usr/share/locale"):
        shutil.rmtree(root / junk, ignore_errors=True)
    (root / "etc/hostname").write_text("vm\n")
    call("mksquashfs", root, into / "root.squashfs", "-comp", "zstd", "-Xcompression-level", "3",
         "-no-progress", "-quiet")
    shutil.rmtree(root)


def clear(folder):
    """
    Removes what a making that was cut short has left. debootstrap mounts the machine's own /proc and
    /sys in there: those are let go first, and nothing is removed while one stays.
    """
    lines = pathlib.Path("/proc/self/mountinfo").read_text(encoding="utf-8").splitlines()
    mounts = [line.split()[4].encode().decode("unicode_escape") for line in lines]
    for mount in reversed([m for m in mounts if pathlib.Path(m).is_relative_to(folder.resolve())]):
        call("umount", mount)
    if folder.exists():
        shutil.rmtree(folder)


def cached(recipe):
    """Returns the cache directory for the image of a recipe. It exists only once the image is complete."""
    return CACHE / hashlib.sha256(repr(recipe).encode()).hexdigest()[:12]


def kept(recipe, make_it):
    """The folder that make_it(FOLDER) fills, made if it is not there; another recipe is another folder."""
    ready = cached(recipe)
    if ready.is_dir():
        return ready  # while another one is made, maybe
    CACHE.mkdir(parents=True, exist_ok=True)
    with open(ready.with_suffix(".lock"), "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not ready.is_dir():
            work = ready.with_suffix(".new")
            clear(work)
            work.mkdir()
            make_it(work)
            work.rename(ready)
    return ready


def recipe_of(packages):
    return RECIPE, list(packages), BOOT_MODULES, codename()


def image(packages=tuple(PACKAGES)):
    """The folder with vmlinuz, boot/*.ko and root.squashfs."""
    return kept(recipe_of(packages), lambda into: make(into, packages))
