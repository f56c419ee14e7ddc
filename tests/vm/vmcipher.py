"""
What the tests of encryption share: the ciphers and IP versions to try, the ports, a machine that can reboot, and plain
packets.
"""

import os
import shutil
import socket
import struct

import vmimage
import vmlib
import vmpair

LONG = os.environ.get("SHOAL_VM_LONG")
WAYS = [("wireguard", 4), ("esp", 6)] + ([("wireguard", 6), ("esp", 4)] if LONG else [])
ECHO, VXLAN, WIREGUARD = 7, 4789, 4790
MARK = "plain text of "
NO_WIREGUARD = "/etc/modprobe.d/no-wireguard.conf"


class DiskHost(vmpair.Host):
    """It has HAProxy, and a data root that outlives a reset."""

    def add(self, into):
        (into / "haproxy").mkdir()
        vmlib.copy_libraries(shutil.which("haproxy"), into / "haproxy")
        shutil.copy(shutil.which("haproxy"), into / "bin")
        vmimage.call("mkfs.ext4", "-q", self.work / "disk", "256M")

    def hardware(self, image):
        return [*super().hardware(image), "-drive", f"file={self.work / 'disk'},format=raw,if=virtio,cache=unsafe",
                "-action", "reboot=reset"]

    def configure(self):
        super().configure()
        self.sh("cp -n /shoal/haproxy/* /usr/lib; mkdir /run/data; mount /dev/vdb /run/data")

    def plain_sockets(self):
        return self.sh(f"ss -Hlun sport {VXLAN}; ss -Hwan src {self.address(4)}; ss -Hwan src [{self.address(6)}]")

    def mtu(self, where, device="eth0"):
        return int(self.sh(f"nsenter --net={where} ip link show {device}").split(" mtu ")[1].split()[0])


def port_of(packet):
    return packet.protocol == socket.IPPROTO_UDP and struct.unpack_from("!H", packet.payload, 2)[0]


def is_plain(packet):
    return port_of(packet) == VXLAN or MARK.encode() in packet.payload


def clear_frame(pair, tasks, network, text):
    """What a's VXLAN device would send to b for this datagram."""
    ident = pair.a.get(f"/networks/{network}")["Id"]
    link = pair.a.sh(f"nsenter --net=/run/shoal/netns/{ident} ip -d link show vxlan0")
    vni = int(link.split("vxlan id")[1].split()[0])
    source, to = (socket.inet_aton(t.address) for t in tasks)
    ip = bytearray(struct.pack("!BxH4xBB2x", 0x45, 28 + len(text), 64, socket.IPPROTO_UDP) + source + to)
    struct.pack_into("!H", ip, 10, 0xffff - sum(struct.unpack("!10H", ip)) % 0xffff)
    return (struct.pack("!II", 1 << 27, vni << 8) + b"\x02\x42" + to + b"\x02\x42" + source + b"\x08\x00" + ip
            + struct.pack("!HHH2x", 9, ECHO, 8 + len(text)) + text.encode()).hex()
