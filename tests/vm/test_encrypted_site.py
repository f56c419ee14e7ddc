"""
The guide's three servers with default settings, and so with encryption: three managers, the proxy on each, and a web
tier that reaches a database by an overlay. The tests depend on each other.
"""

import contextlib
import functools
from concurrent.futures import ThreadPoolExecutor

import pytest

import vmlib
import vmpair
import vmsite
from vmcipher import MARK, DiskHost, is_plain

pytestmark = [pytest.mark.exclusive, pytest.mark.skipif(vmlib.missing() is not None, reason=vmlib.missing() or "")]
SITE = "web.localhost"
UPLOAD = 100 << 20  # bytes
STACK = f"""
services:
  web:
    image: {vmlib.IMAGE}
    command: [sh, -c, "mkdir -p /www/cgi-bin; printf '%s\\\\n' '#!/bin/sh' 'echo; wget -qO- db/row' >/www/cgi-bin/row;
                       chmod +x /www/cgi-bin/row; exec httpd -f -h /www"]
    stop_grace_period: 0s
    deploy: {{replicas: 3, labels: {{shoal.http.host: {SITE}, shoal.http.port: 80}}}}
  db:
    image: {vmlib.IMAGE}
    command: [sh, -c, "test -e /data/row || {{ echo {MARK}$$RANDOM$$RANDOM >/data/row; sync; }};
                       exec httpd -f -h /data"]
    stop_grace_period: 0s
    volumes: [data:/data]
volumes:
  data:
"""


class Site(vmpair.Pair):
    def __init__(self, work, stack):
        super().__init__(work, DiskHost)
        self.c = DiskHost(work / "c", 3)
        self.both = self.a, self.b, self.c
        router = vmsite.Router(stack)
        for host in self.both:
            tap = router.port(host.name)
            host.work.mkdir()
            host.launch(stack, host.prepare(["check_remote:serve"]), f"tap,id=wire,fd={tap.fileno()}", tap,
                        "-object", f"filter-dump,id=dump,netdev=wire,maxlen=300,file={host.work / 'wire.pcap'}")
        for host in self.both:
            host.answer()
            self.boot(host)
            host.sh("shoal load -i /shoal/image.tar; sync")
        self.row = None

    def boot(self, host):
        host.configure()
        host.start()
        self.wait("a daemon", functools.partial(host.get, "/version"))

    def assert_served(self, hosts):
        """Each proxy gives the same row several times in a row, so that every web task is asked."""
        for host in hosts:
            self.wait(f"{host.name} serves the row", lambda h=host: all(
                h.page(SITE, "/cgi-bin/row") == self.row for _ in range(6)))

    def assert_healthy(self):
        self.wait("three ready nodes",
                  lambda: [n["Status"]["State"] for n in self.a.get("/nodes") or ()] == ["ready"] * 3)
        self.assert_served(self.both)
        self.wait("no tunnel problem", lambda: not [p for p in self.a.get("/problems")["Problems"]
                                                    if p["Code"].startswith(("tunnel-", "encryption-", "traffic-"))])
        for host in self.both:
            assert not any(map(is_plain, self.packets(host.work / "wire.pcap")))


@pytest.fixture(scope="module", name="site")
def fixture_site(tmp_path_factory):
    with contextlib.ExitStack() as stack:
        yield Site(tmp_path_factory.mktemp("site"), stack)


def test_the_site_runs_on_three_servers(site):
    site.a.sh(f"shoal swarm init --advertise-addr {site.a.address(4)} --dispatcher-heartbeat 10s")
    token = site.a.sh("shoal swarm join-token -q manager")
    for host in site.b, site.c:
        assert "not encrypted" not in host.sh(f"shoal swarm join --token {token} {site.a.address(4)}:2377")
    site.a.sh(f"shoal proxy enable; shoal stack deploy -d --resolve-image=never -c - shop <<'END'\n{STACK}\nEND")
    site.row = site.wait("the row", lambda: (page := site.a.page(SITE, "/cgi-bin/row") or "").startswith(MARK) and page)
    site.assert_healthy()


def test_a_large_upload_passes_the_proxy_to_another_server(site):
    site.service("upload", "shop_default", "--constraint node.hostname==c --http-host upload.localhost "
                                           "-l shoal.http.port=80")
    site.c.listen_http(site.task(site.c, "upload").where, 80)
    site.wait("the route", lambda: site.a.flow_begin("upload", None, site.a.address(4), 443, MARK, "upload.localhost"))
    site.a.flows_check(UPLOAD // len(MARK))
    site.a.flows_end()
    site.a.sh("shoal service rm upload")
    site.assert_healthy()


def test_a_power_cut_of_one_server(site):
    lost = next(host for host in site.both[::-1] if "shop_db" not in host.sh("shoal ps"))
    lost.reset()
    site.assert_served([host for host in site.both if host is not lost])
    site.boot(lost)
    site.assert_healthy()


def test_a_power_cut_of_all_three(site):
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda host: host.reset(), site.both))
        list(pool.map(site.boot, site.both))
    site.assert_healthy()
