"""The rules of network policies load and filter on Debian's kernel and nft, which also have SCTP."""

from functools import partial

import pytest

import vmlib
import vmpair

WHY_NOT = vmlib.missing()
pytestmark = pytest.mark.skipif(bool(WHY_NOT), reason=WHY_NOT or "")

RULES = "web:80,web:70-80/udp,web:80/sctp,10.99.0.0/16,[fd00:99::/64]:443"


def test_only_the_named_service_is_admitted(tmp_path):
    with vmpair.booted(tmp_path, record=False) as pair:
        a, b = pair.both
        pair.form(4)
        a.sh("shoal network create -d overlay --ipv6 net")
        pair.service("db", "net", f"--constraint node.hostname==b --allow-from '{RULES}' --allow-to none")
        pair.service("web", "net", "--constraint node.hostname==a --allow-to db")
        pair.service("other", "net", "--constraint node.hostname==a")
        db, web, other = pair.task(b, "db"), pair.task(a, "web"), pair.task(a, "other")
        vip = a.get("/services/db")["Endpoint"]["VirtualIPs"][0]["Addr"].split("/")[0]
        for kind in "tcp", "udp", "sctp":
            b.listen(db.where, kind, 80)
            for address in db.address, vip:
                pair.wait(f"{kind} to {address}", partial(a.ask, web.where, kind, address, 80, "hello"))
            assert a.ask(other.where, kind, db.address, 80, "hello") is None

        a.sh(f"nsenter --net={other.where} sh -ec 'ip address add {web.address}/32 dev eth0; "
             f"ip route add {db.address} dev eth0 src {web.address}'")
        a.ask(other.where, "udp", db.address, 80, "forged")
        assert not b.heard("forged")
        overlay = f"nsenter --net=$(echo /run/shoal/netns/*{a.get('/networks/net')['Id']})"
        assert "packets 0 " not in a.sh(f"{overlay} nft list counter bridge shoal_policy forged")
        assert "PERMANENT" in a.sh("ip neighbour show dev shoal_gwbridge")
