"""
TCP through an encrypted overlay, beside the same tunnel made by hand (a bridge and VXLAN over WireGuard) and beside
WireGuard alone, between the two virtual machines of tests/vm. They are emulated, so only the ratios mean something.

    sudo /usr/bin/python3 bench/encryption.py [ROUNDS]
"""

import pathlib
import statistics
import sys
import tempfile

TESTS = pathlib.Path(__file__).resolve().parents[1] / "tests"
sys.path[:0] = [str(TESTS), str(TESTS / "vm")]

import vmpair  # pylint: disable=wrong-import-position

SECONDS = 3
PORT = 9
BY_HAND = """
ip link add wg9 mtu 1440 type wireguard
wg set wg9 listen-port 51820 private-key /run/key peer {key} endpoint 192.0.2.{other}:51820 allowed-ips 198.51.100.{other}
ip addr add 198.51.100.{own}/24 dev wg9
ip link set wg9 up
ip netns add switch
ip netns add box
ip link add vx netns switch mtu 1390 type vxlan id 9 dstport 8472 local 198.51.100.{own} remote 198.51.100.{other}
ip -n switch link add br0 up type bridge
ip -n switch link add port mtu 1390 type veth peer eth0 mtu 1390 netns box
ip -n switch link set vx master br0 up
ip -n switch link set port master br0 up
ip -n box addr add 203.0.113.{own}/24 dev eth0
ip -n box link set eth0 up
"""


def measure(pair, rounds):
    pair.form(4, "")
    pair.a.sh("shoal network create -d overlay safe")
    pair.service("safe", "safe")
    here, there = (pair.task(host, "safe") for host in pair.both)
    keys = {host: host.sh("wg genkey | tee /run/key | wg pubkey") for host in pair.both}
    for own, other in (pair.both, pair.both[::-1]):
        own.sh(BY_HAND.format(own=own.number, other=other.number, key=keys[other]))
    ways = {"overlay": (here.where, there.where, there.address),
            "by_hand": ("/run/netns/box", "/run/netns/box", "203.0.113.2"),
            "bare": (None, None, "198.51.100.2")}
    rates = {name: [] for name in ways}
    for _, where, _ in ways.values():
        pair.b.listen(where, "tcp", PORT)
    for _ in range(1 + rounds):  # the first warms up
        for name, (where, _, address) in ways.items():
            rates[name].append(pair.a.pour(where, address, PORT, SECONDS))
    for name, values in rates.items():
        print(f"wireguard_{name} {statistics.median(values[1:]) * 8e-6:.1f} Mbit/s")
    for name in ("by_hand", "bare"):
        ratios = [ours / theirs for ours, theirs in zip(rates["overlay"][1:], rates[name][1:])]
        print(f"wireguard_overlay_to_{name} {statistics.median(ratios):.2f} ratio")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as work, vmpair.booted(pathlib.Path(work), record=False) as machines:
        measure(machines, int(sys.argv[1]) if sys.argv[1:] else 7)
