"""
Encrypted overlays between two machines, with WireGuard and with ESP, and what the wire between them shows. For ESP, b
has no WireGuard and a has both. A plain overlay beside it proves that the tests would see what they look for.
"""

import socket
import struct
from functools import partial

import pytest
from waiting import wait_for

import vmimage
import vmlib
import vmpair
from vmcipher import ECHO, LONG, NO_WIREGUARD, VXLAN, WAYS, WIREGUARD, clear_frame
from vmpair import TRANSIT

pytestmark = pytest.mark.skipif(vmlib.missing() is not None, reason=vmlib.missing() or "")
SECRET, PUBLIC = "nobody may read this", "anybody may read this"


class Swarm:
    def __init__(self, pair, cipher, family):
        self.pair, self.cipher, self.family = pair, cipher, family
        pair.b.sh(f"modprobe -r wireguard; echo blacklist wireguard >{NO_WIREGUARD}" if cipher == "esp"
                  else f"rm -f {NO_WIREGUARD}")
        pair.form(family)
        for name, flags in (("safe", "--opt encrypted"), ("plain", "")):
            pair.a.sh(f"shoal network create -d overlay {flags} {name}")
            pair.service(name, name)
        self.safe, self.plain = ([pair.task(h, name) for h in pair.both] for name in ("safe", "plain"))
        for tasks in (self.safe, self.plain):
            pair.b.listen(tasks[1].where, "udp", ECHO)

    def echoes(self, text=SECRET, tasks=None):
        here, there = tasks or self.safe
        return self.pair.a.ask(here.where, "udp", there.address, ECHO, text) == text

    def wait_echo(self, *what):
        self.pair.wait("an echo", lambda: self.echoes(*what))

    def epochs(self):
        nodes = self.pair.wait("the nodes", lambda: self.pair.a.get("/nodes"))
        return {n["Description"]["Hostname"]: n["Description"]["Encryption"]["KeyEpoch"] for n in nodes}

    def rotate_until(self, what, condition):
        self.pair.a.sh("shoal network create -d overlay --opt encrypted --opt shoal.key-period=4s hasty")
        self.pair.wait(what, condition)
        self.pair.a.sh("shoal network rm hasty")

    def keys(self, host):
        """Those of the pair that its kernel has."""
        if self.cipher == "wireguard":
            return set(host.sh(TRANSIT + "wg show wg0 preshared-keys").split()[1:])
        states = [s.split() for s in ("\n" + host.sh("ip xfrm state")).split("\nsrc ")[1:]]
        return {s[s.index("aead") + 2] for s in states if s[0] != s[2] and "aead" in s}

    def is_sealed(self, packet):
        if self.cipher == "esp":
            return packet.protocol == socket.IPPROTO_ESP
        return packet.protocol == socket.IPPROTO_UDP and packet.payload[2:4] == struct.pack("!H", WIREGUARD)


@pytest.fixture(scope="module", name="pair")
def fixture_pair(tmp_path_factory):
    with vmpair.booted(tmp_path_factory.mktemp("pair")) as pair:
        yield pair


@pytest.fixture(scope="module", name="formed", params=WAYS, ids=lambda way: "%s-ipv%d" % way)
def fixture_formed(request, pair):
    yield Swarm(pair, *request.param)
    for host in (pair.b, pair.a):
        host.sh("shoal swarm leave --force")
    left = f"ip xfrm state; ip xfrm policy; ss -Hlun sport {WIREGUARD}; find /run/shoal/netns -name 'encrypted*'"
    pair.wait("no key is left", lambda: not any(host.sh(left) for host in pair.both))


@pytest.fixture(name="swarm")
def fixture_swarm(formed, pair):
    formed.wait_echo()
    yield formed
    assert not pair.capture.read_bytes().count(SECRET.encode())


@pytest.fixture(name="no_loss")
def fixture_no_loss(swarm, pair):
    pair.a.stream_begin(swarm.safe[0].where, swarm.safe[1].address, ECHO, SECRET)
    yield
    count = pair.a.stream_end()
    print(count)
    assert count["back"] == count["sent"] > 0


def tunnel_problems(pair):
    return [p for p in pair.a.get("/problems")["Problems"] if p["Code"].startswith("tunnel-")]


def test_the_largest_packet_is_sealed_and_whole(swarm, pair):
    mtu, before = {4: 1390, 6: 1350}[swarm.family], len(pair.packets())
    assert f" mtu {mtu} " in pair.a.sh(f"nsenter --net={swarm.safe[0].where} ip link show eth0")
    swarm.wait_echo(SECRET.ljust(mtu - 28))
    swarm.wait_echo(PUBLIC, swarm.plain)
    seen = pair.packets()[before:]
    assert sum(swarm.is_sealed(p) and len(p.payload) > mtu for p in seen) >= 2
    assert any(PUBLIC.encode() in p.payload for p in seen)
    assert not any(p.fragment for p in seen)


def test_a_blocked_cipher_is_a_problem_until_it_is_allowed(swarm, pair):
    def advice():
        swarm.echoes()
        return [p["Advice"] for p in tunnel_problems(pair)]

    match, name = {"esp": ("meta l4proto esp", "IP protocol 50"),
                   "wireguard": (f"udp dport {WIREGUARD}", f"UDP port {WIREGUARD}")}[swarm.cipher]
    assert not advice()
    pair.b.sh("nft 'add table inet cloud; add chain inet cloud in { type filter hook input priority 0; }; "
              f"add rule inet cloud in {match} drop'")
    try:
        (only,) = pair.wait("a problem", advice)
        assert name in only
    finally:
        pair.b.sh("nft delete table inet cloud")
    pair.wait("the problem is gone", lambda: not advice())


def test_a_failed_session_is_named_and_traffic_returns_after_the_clocks_are_set_back(swarm, pair):
    """WireGuard refuses a handshake that is dated before the peer's last one. A session lasts three minutes."""
    def handshake(host):
        return int(host.sh(TRANSIT + "wg show wg0 latest-handshakes").split()[1])

    def step(seconds):
        for host in pair.both:
            host.sh(f"date -s @$(($(date +%s) + {seconds}))")

    if swarm.cipher != "wireguard":
        pytest.skip("ESP has no handshakes")
    # A device that goes down drops its sessions and its routes. Without routes, only a keepalive begins a handshake.
    for host in pair.both:
        host.kill()
    for first, second in pair.both, pair.both[::-1]:
        step(3600)
        before = handshake(second)
        for host in second, first:
            host.sh(f"{TRANSIT} sh -c 'ip link set wg0 down; ip link set wg0 up'")
        keepalive = f"{TRANSIT} wg set wg0 peer $({TRANSIT} wg show wg0 peers) persistent-keepalive"
        first.sh(keepalive + " 1")
        pair.wait(f"{first.name} begins a handshake", lambda h=second, b=before: handshake(h) > b + 1800)
        first.sh(keepalive + " off")
    ahead, keys = handshake(pair.a), swarm.keys(pair.a)
    step(-7200)
    for host in pair.both:
        host.sh(f"{TRANSIT} sh -c 'ip link set wg0 down; ip link set wg0 up'")
    for host in pair.both:
        host.start()
    pair.wait("the daemons", lambda: all(host.get("/version") for host in pair.both) and pair.a.get("/problems"))
    pair.wait("the cause", lambda: not swarm.echoes() and any(
        "is open" in p["Message"] and "clock" in p["Advice"] for p in tunnel_problems(pair)))
    wait_for("a session with an earlier date", lambda: swarm.echoes() and 0 < handshake(pair.a) < ahead - 3600,
             180 + vmpair.SLOW_S, 1)
    swarm.wait_echo()
    assert swarm.keys(pair.a) == swarm.keys(pair.b) == keys
    pair.wait("no problem", lambda: not tunnel_problems(pair))


def test_virtual_addresses_and_the_mesh(swarm, pair):
    """They are tested here for this older kernel, which has SCTP as well."""
    pair.service("web", "safe", "--constraint node.hostname==b -p 8080:80 -p 8080:80/sctp")
    web, client = pair.task(pair.b, "web"), swarm.safe[0]
    vip = pair.a.get("/services/web")["Endpoint"]["VirtualIPs"][-1]["Addr"].split("/")[0]
    entry = pair.a.address(4)
    for kind in ("tcp", "sctp"):
        pair.b.listen(web.where, kind, 80)
        assert pair.wait(f"{kind} to the VIP", partial(pair.a.ask, client.where, kind, vip, 80)) == client.address
        pair.wait(f"{kind} through the mesh", partial(pair.a.ask, None, kind, entry, 8080))
    pair.a.sh("shoal service rm web")


def test_an_encrypted_ingress_network_seals_the_mesh(swarm, pair):
    pair.a.sh("echo y | shoal network rm ingress; shoal network create -d overlay --ingress --opt encrypted ingress")
    pair.service("sealed", "plain", "--constraint node.hostname==b -p 8081:80/udp")
    pair.b.listen(pair.task(pair.b, "sealed").where, "udp", 80)
    pair.wait("an echo through the mesh", lambda: pair.a.ask(None, "udp", pair.a.address(4), 8081, SECRET) == SECRET)
    pair.a.sh("shoal service rm sealed; echo y | shoal network rm ingress;"
              "shoal network create -d overlay --ingress ingress")


@pytest.mark.usefixtures("no_loss")
def test_rotations_lose_no_packet(swarm, pair):
    old = swarm.keys(pair.a)
    swarm.rotate_until("the old keys are gone", lambda: not old & swarm.keys(pair.b))
    pair.wait("both have the same new keys", lambda: swarm.keys(pair.a) == swarm.keys(pair.b) != old)


@pytest.mark.skipif(not LONG, reason="takes long: set SHOAL_VM_LONG=1")
@pytest.mark.usefixtures("no_loss")
def test_traffic_goes_on_without_daemons(swarm, pair):
    """b sleeps through rotations, and then starts without a manager."""
    pair.wait("both have the same epoch", lambda: len(set(swarm.epochs().values())) == 1)
    pair.wait("and the same keys", lambda: swarm.keys(pair.a) == swarm.keys(pair.b))
    pair.b.kill()
    swarm.rotate_until("a is far ahead", lambda: (epochs := swarm.epochs())["a"] >= epochs["b"] + 3)
    assert swarm.keys(pair.a) & swarm.keys(pair.b)
    pair.a.kill()
    pair.b.start()
    pair.task(pair.b, "safe")
    swarm.wait_echo()
    pair.a.start()
    pair.wait("b has caught up", lambda: len(set(swarm.epochs().values())) == 1)


def forget_as_the_package_does(host):
    """All of Shoal's states and policies go, and those of others stay."""
    script = (vmimage.TOP / "deploy/setup.sh").read_text()
    ends = "src 192.0.2.8 dst 192.0.2.9"
    host.sh(f"ip xfrm policy add {ends} dir out if_id 5; "
            f"ip xfrm state add {ends} proto esp spi 999 aead 'rfc4106(gcm(aes))' 0x{'11' * 20} 128 if_id 5")
    host.sh(script[script.index("group=0x"):script.index("clean_host()")] + "forget_esp")
    left = host.sh("ip -o xfrm state; ip -o xfrm policy; ip xfrm state flush; ip xfrm policy flush").splitlines()
    assert len(left) == 2 and all("192.0.2.9" in line for line in left), left


def test_without_firewall_keys_and_daemons_nothing_is_clear(swarm, pair):
    texts = {name: f"into {name} with {swarm.cipher} {swarm.family}" for name in ("safe", "plain")}
    frames = [clear_frame(pair, getattr(swarm, name), name, text) for name, text in texts.items()]
    old = swarm.keys(pair.a)
    for host in pair.both:
        host.kill()
        host.sh("nft flush ruleset")
    swarm.wait_echo()
    if swarm.cipher == "esp":
        forget_as_the_package_does(pair.a)
    else:
        pair.a.sh(f"{TRANSIT} wg set wg0 peer $({TRANSIT} wg show wg0 peers) remove")
    assert not swarm.echoes()
    for frame in frames:
        pair.a.send(pair.b.address(swarm.family), VXLAN, frame)
    pair.wait("the plain network takes a clear packet", lambda: pair.b.heard(texts["plain"]))
    for host in pair.both:
        host.start()
    swarm.wait_echo()
    assert not pair.b.heard(texts["safe"])
    if swarm.cipher == "esp":  # as after a reboot, it counts from 0 again
        assert not old & swarm.keys(pair.a)


def test_lost_states_are_not_made_again(swarm, pair):
    if swarm.cipher != "esp":
        pytest.skip("WireGuard's counters belong to its handshakes")
    old = swarm.keys(pair.a)
    pair.a.sh(f"ip xfrm state deleteall dst {pair.b.address(swarm.family)}")
    swarm.wait_echo()
    assert not old & swarm.keys(pair.a)


def test_a_node_gets_another_address(swarm, pair):
    pair.b.kill()
    pair.b.addresses("del")
    pair.b.number += 1
    pair.b.addresses("add")
    pair.b.start()
    swarm.wait_echo()


def test_a_task_waits_for_an_mtu_that_fits(swarm, pair):
    pair.a.sh("shoal network create -d overlay --opt encrypted --opt com.docker.network.driver.mtu=1450 wide")
    pair.service("wide", "wide", "")
    pair.wait("it says why", lambda: "has an MTU of 1450, but" in pair.a.sh("shoal service ps --no-trunc wide"))
    pair.a.sh("shoal service rm wide")


def test_a_removed_node_is_shut_out(swarm, pair):
    """The last of each swarm."""
    before = swarm.epochs()["a"]
    pair.a.sh("shoal node rm --force b")
    pair.wait("a new epoch", lambda: swarm.epochs()["a"] > before)
    assert not swarm.keys(pair.a)
