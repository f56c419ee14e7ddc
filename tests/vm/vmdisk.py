"""
A Debian as people install it, on a disk that outlives a reboot: systemd and udev, AppArmor, networkd, and
what Shoal's package depends on; nothing of Shoal. Made once for each release in vmimage.CACHE. The package lies at
/shoal, beside a newer one. vmlib.py has the other machine, whose root is forgotten.
"""

import re
import shutil

import vmimage
import vmlib

RECIPE = 2  # counts changes of what is done below
PACKAGES = ["apparmor", "ca-certificates", "dbus", "iproute2", "kmod", "nftables", "procps", "python3",
            "python3-pytest", "systemd", "systemd-sysv", "udev", "libjansson4", "libnftables1",
            "libisal2", "libpcre2-8-0", "libseccomp2", "libsqlite3-0", "libyaml-0-2", "libzstd1"]
# Libraries whose packages have another name where time has 64 bits everywhere.
TIMED = ["libarchive13", "libcurl4", "libmicrohttpd12", "libssl3", "libuv1"]
RELEASES = {"bookworm": TIMED, "trixie": [name + "t64" for name in TIMED]}
BOOT_MODULES = ["virtio_pci", "virtio_blk", "crc32c_generic", "ext4"]
DISK = "6G"  # sparse


def apt_of(release, into, arch="amd64"):
    """Options with which apt's programs know that release, where this machine is of another."""
    if (release, arch) == (vmimage.codename(), "amd64"):
        return []
    folder = into / "apt"
    (folder / "lists/partial").mkdir(parents=True)
    (folder / "cache/archives/partial").mkdir(parents=True)
    (folder / "sources").write_text("deb %s %s main\n" % (vmimage.mirror(vmimage.codename()), release),
                                    encoding="ascii")
    options = ["-o", "Dir::Etc::SourceList=%s" % (folder / "sources"), "-o",
               "Dir::Etc::SourceParts=/dev/null", "-o", "Dir::State::Lists=%s" % (folder / "lists"),
               "-o", "Dir::Cache=%s" % (folder / "cache"), "-o", "Dir::State::Status=/dev/null",
               "-o", "APT::Architecture=" + arch, "-o", "APT::Architectures=" + arch]
    vmimage.call("apt-get", *options, "-o", "APT::Sandbox::User=root", "update")
    return options


def settle(root):
    """What an installer would ask for: names, the disk, an address (the first of the checks' own net)."""
    (root / "etc/hostname").write_text("debian\n", encoding="ascii")
    (root / "etc/hosts").write_text("127.0.0.1 localhost\n127.0.1.1 debian\n", encoding="ascii")
    (root / "etc/fstab").write_text("/dev/vda / ext4 defaults 0 0\n", encoding="ascii")
    (root / "etc/systemd/network/uplink.network").write_text(
        "[Match]\nDriver=virtio_net\n\n[Network]\nAddress=10.88.0.11/24\nGateway=10.88.0.1\n",
        encoding="ascii")
    vmimage.call("chroot", root, "systemctl", "enable", "systemd-networkd")
    (root / "shoal").mkdir()
    for folder in ("etc", "var"):
        (root / folder / ".updated").touch()  # the first boot has nothing to catch up with


def make(release, more):
    def make_it(into):
        root, apt = into / "root", apt_of(release, into)
        vmimage.call("debootstrap", "--variant=minbase", "--include=" +
                     ",".join([*PACKAGES, *RELEASES[release], *more]), release, root,
                     vmimage.mirror(vmimage.codename()))
        version = vmimage.make_kernel(into, root, apt)
        vmimage.copy_boot_modules(into, root, version, BOOT_MODULES)
        (root / "raft").mkdir()  # of the backports, as deploy/deps has it
        raft = vmimage.download("libraft0", root / "raft", apt)
        vmimage.call("chroot", root, "dpkg", "-i", "/raft/" + raft.name)
        shutil.rmtree(root / "raft")
        settle(root)
        for junk in ("var/cache/apt", "var/lib/apt/lists", "usr/share/doc", "usr/share/man",
                     "usr/share/locale"):
            shutil.rmtree(root / junk, ignore_errors=True)
        vmimage.call("truncate", "-s", DISK, into / "disk")
        vmimage.call("mke2fs", "-q", "-t", "ext4", "-d", root, into / "disk")
        for folder in ("root", "apt"):
            shutil.rmtree(into / folder, ignore_errors=True)
    return make_it


def recipe(release, more=()):
    return RECIPE, release, PACKAGES + list(more), RELEASES.get(release), BOOT_MODULES, DISK


def image(release, more=()):
    """The folder with vmlinuz, boot/*.ko and the disk, which is not to be written to. `more`: further packages."""
    return vmimage.kept(recipe(release, more), make(release, more))


def make_packages(into):
    """shoal.deb, and next.deb, as a later build would have made it."""
    first, tree = into / "shoal.deb", into / "next"
    vmimage.call(vmimage.TOP / "deploy/package", "--build", vmlib.BUILD, first)
    vmimage.call("dpkg-deb", "-R", first, tree)
    control = tree / "DEBIAN/control"
    control.write_text(re.sub("(?m)^(Version: .*)", r"\1+next", control.read_text(encoding="utf-8")),
                       encoding="utf-8")
    vmimage.call("dpkg-deb", "--root-owner-group", "-b", tree, into / "next.deb")
    shutil.rmtree(tree)


class Machine(vmlib.Machine):
    """What is written to the disk lasts until the machine's run ends, over all its boots."""

    init = "init-disk.sh"

    def __init__(self, work, release):
        super().__init__(work)
        self.release = release
        self.disk = self.work / "disk"

    def image(self):
        return image(self.release)

    def add(self, into):
        make_packages(into)

    def run(self, wanted):
        vmimage.call("cp", "--sparse=always", self.image() / "disk", self.disk)
        try:
            return super().run(wanted)
        finally:
            self.disk.unlink()

    def hardware(self, _image):
        return ["-drive", "file=%s,format=raw,if=virtio,cache=unsafe" % self.disk,
                "-netdev", "hubport,id=net,hubid=0",  # a cable without another end
                "-device", "virtio-net-pci,netdev=net,romfile="]
