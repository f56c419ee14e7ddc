"""
Real daemons live through a year, in leaps of one to three days.

A preloaded library advances their wall clocks and their monotonic clocks together, so every timer that is due fires.
To a daemon, each leap is a stall of that length. The kernel, the shims and HAProxy keep the real time.
"""

import collections
import datetime
import math
import os
import re
import ssl
import subprocess
import time
from pathlib import Path

import pytest
import resources
import trend
from acmelib import Pebble
from fakeregistry import FakeRegistry, layer_tar
from faultlib import preload
from proxylib import connect, enable
from soaklib import SECOND, SITE, WAIT_S, SoakCluster
from swarmimages import PORT, REPOSITORY, Hub
from swarmlib import IMAGE, Refused
from tokenlib import Client, token
from trafficlib import HUB, node_address
from waiting import PASSING, assert_stays, wait_for

pytestmark = pytest.mark.slow

DAY_S = 86400
WEEKS = 53
LEAPS = (1, 3, 3)  # the days of a week
WARM_UP_WEEKS = 17  # Removed nodes are remembered for 13 weeks.
LOCAL_SITE = "app.localhost"
HISTORY = 3


def soon(what, condition, **options):
    return wait_for(what, condition, WAIT_S, every=0.1, **options)


def seconds_of(text):
    return datetime.datetime.fromisoformat(text[:19] + "+00:00").timestamp()


class LeapingCluster(SoakCluster):
    def start_clock(self):
        self.offset, self.library = 0, preload(self.base, "clock_shim.c")
        self.instrument(library=self.library, CLOCK_OFFSET=self.base / "offset", CLOCK_UPTIME=1)

    def now(self):
        return time.time() + self.offset

    def leap(self, seconds):
        self.offset += seconds
        (self.base / "next").write_text(str(self.offset))
        (self.base / "next").rename(self.base / "offset")
        for node in self.nodes:
            soon(f"{node} wakes up", lambda: self.raw(node, "GET", "/_ping"))

    def openssl(self, *argv, data):
        """Runs openssl at the daemons' time."""
        env = {"PATH": os.environ["PATH"], "LD_PRELOAD": self.library, "CLOCK_OFFSET": self.base / "offset"}
        return subprocess.run(["openssl", *argv], input=data, env=env, capture_output=True, check=True).stdout

    def start_acme(self):
        """Pebble has the real time, so its certificates are signed again with the daemons' dates."""
        acme = Pebble(self)

        def redated(pem, name, days):
            (self.base / "names").write_text(f"subjectAltName={name}")
            (self.base / "public").write_bytes(self.openssl("x509", "-noout", "-pubkey", data=pem))
            return self.openssl("x509", "-new", "-subj", "/CN=site", "-force_pubkey", self.base / "public",
                                "-extfile", self.base / "names", "-days", str(days),
                                "-CA", acme.tls.cert_file, "-CAkey", acme.tls.key_file, data=b"")

        def after(exchange):
            if exchange.body.startswith(b"-----BEGIN CERTIFICATE"):
                exchange.body = redated(exchange.body, f"DNS:{SITE}", 90)

        own = Path(acme.config["certificate"])
        own.write_bytes(redated(own.read_bytes(), f"IP:{HUB}", 1000))
        acme.after = after
        self.acme = self.ends.enter_context(acme)
        acme.point(SITE, node_address("w1"))

    def client(self, bearer=None):
        """Returns a client that accepts certificates from the future."""
        client = Client(self, bearer)
        client.context.check_hostname, client.context.verify_mode = False, ssl.CERT_NONE
        return client


class Year:
    """m1 and w1 run the services. w2 leaves the swarm and joins it again every four weeks."""

    def __init__(self, swarm):
        self.swarm, self.expiries, self.decoded = swarm, collections.defaultdict(set), {}
        self.expiring, self.configs = [], []
        swarm.start_clock()
        swarm.start_acme()
        FakeRegistry(Hub(swarm, swarm.ends), PORT)
        swarm.update("m1", "/swarm", lambda spec: spec["Raft"].update(SnapshotInterval=200,
                                                                      LogEntriesForSlowFollowers=20))
        swarm.update("m1", "/swarm", {"Orchestration": {"TaskHistoryRetentionLimit": HISTORY}})
        swarm.post("m1", "/networks/create", {"Name": "private", "Driver": "overlay", "Options": {"encrypted": ""}})
        enable(swarm, *swarm.acme.flags, "--constraint", "node.hostname==w1")
        swarm.create_service("site", on="w1", networks=["private"] * swarm.encrypts,
                             labels={"shoal.http.host": f"{SITE},{LOCAL_SITE}", "shoal.http.port": "80"})
        swarm.create_service("app", on="w1")
        swarm.create_service("daily", {"ReplicatedJob": {}}, "true", on="w1",
                             labels={"shoal.cron": "@daily", "shoal.cron.missed": "run-once"})
        self.site = swarm.wait_tasks("site", 1)[0]
        self.wait_certificates()

    def wait_certificates(self):
        """Lets renewals finish, because the next leap would make their requests time out."""
        swarm = self.swarm
        soon("no site's certificate is due", lambda: all(
            "RenewAt" in (found := host.get("Certificate", {})) and seconds_of(found["RenewAt"]) > swarm.now()
            and found["Source"] == found["Wanted"]
            for host in swarm.get("m1", "/proxy/routes")[0]["Hosts"]), show=lambda: swarm.get("m1", "/proxy/routes"))

    def pass_days(self, days):
        swarm = self.swarm
        before = {task["ID"] for task in swarm.tasks("m1", "daily", False)}
        swarm.leap(days * DAY_S)
        soon("the daily job has run", lambda: any(task["ID"] not in before and task["Status"]["State"] == "complete"
                                                  for task in swarm.tasks("m1", "daily", False)),
             show=lambda: swarm.get("m1", "/services/daily")["JobStatus"])
        self.wait_certificates()

    def served_expiry(self, sock):
        with sock:
            der = sock.getpeercert(binary_form=True)
        if der not in self.decoded:
            text = self.swarm.openssl("x509", "-inform", "DER", "-noout", "-enddate", data=der).decode()
            self.decoded[der] = ssl.cert_time_to_seconds(text.strip().partition("=")[2])
        return self.decoded[der]

    def check_certificates(self):
        swarm, metric = self.swarm, 'shoal_certificate_not_after_timestamp_seconds{certificate="node"}'
        found = {node: swarm.metrics(node)[metric] for node in ("m1", "w1")}
        found["API"] = self.served_expiry(swarm.client().connect("m1"))
        for name in SITE, LOCAL_SITE:
            found[name] = soon(name, lambda: self.served_expiry(connect(swarm, "w1", name).sock),
                               passing=(OSError, *PASSING))
        for name, expiry in found.items():
            assert expiry > swarm.now() + 7 * DAY_S, f"the certificate of {name} was not renewed in time"
            self.expiries[name].add(expiry)

    def release(self, week):
        """Deploys a new image from the registry."""
        swarm, image = self.swarm, f"{REPOSITORY}:{week}"
        dockerfile = layer_tar("Dockerfile", f"FROM {IMAGE}\nLABEL week={week}".encode())
        swarm.raw("m1", "POST", f"/build?t={image}", dockerfile)
        swarm.raw("m1", "POST", f"/images/{REPOSITORY}/push?tag={week}")
        swarm.raw("m1", "DELETE", f"/images/{image}")
        swarm.update("m1", "/services/app", lambda spec: spec["TaskTemplate"]["ContainerSpec"].update(Image=image))
        soon("the update", lambda: [task["Spec"]["ContainerSpec"]["Image"] for task in swarm.tasks("m1", "app", False)
                                    if task["Status"]["State"] == "running"] == [image])

    def replace_w2(self):
        swarm = self.swarm
        swarm.post("w2", "/swarm/leave")
        swarm.raw("m1", "DELETE", "/nodes/w2?force=1")
        swarm.post("w2", "/swarm/join", {"RemoteAddrs": [node_address("m1")],
                                         "JoinToken": swarm.get("m1", "/swarm")["JoinTokens"]["Worker"]})

    def create_expiring(self):
        """Creates execs and a one-off job, which nobody removes. Returns their nodes and paths."""
        swarm, container = self.swarm, self.site["Status"]["ContainerStatus"]["ContainerID"]
        made = [("m1", "/services/" + swarm.post("m1", "/services/app/run", {"Command": ["true"]})["ID"])]
        for node, parent in ("w1", f"/containers/{container}"), ("m1", f"/tasks/{self.site['ID']}"):
            path = "/exec/" + swarm.post(node, f"{parent}/exec", {"Cmd": ["true"], "AttachStdout": True})["Id"]
            swarm.raw(node, "POST", f"{path}/start", {})
            made.append((node, f"{path}/json"))
            assert swarm.get(*made[-1])["ID"]
        swarm.wait_state(made[0][1].rpartition("/")[2], "complete")
        return made

    def pass_week(self, week):
        swarm = self.swarm
        self.release(week)
        if week % 4 == 0:
            self.replace_w2()
        expired, self.expiring = self.expiring, self.create_expiring()  # New execs cause the collection of old ones.
        for where in expired:
            with pytest.raises(Refused, match="^404"):
                swarm.get(*where)
        client = swarm.client(token(swarm, f"week{week}", "read", ExpiresIn=3 * DAY_S * SECOND))
        assert client.ask("m1").status == 200
        for _ in range(8):  # These fill the audit log and the events during the warm-up.
            self.configs.append(name := swarm.name())
            for kind, body in ("configs", {"Data": "eA=="}), ("volumes", {}):
                swarm.post("m1", f"/{kind}/create", {"Name": name, **body})
                swarm.raw("m1", "DELETE", f"/{kind}/{name}")
        for days in LEAPS:
            self.pass_days(days)
        assert client.ask("m1").status == 401
        self.check_certificates()


def test_every_timer_fires_and_the_state_stays_bounded(make_cluster):
    swarm, samples = make_cluster(1, 2, "--debug", kind=LeapingCluster), []
    year = Year(swarm)
    for week in range(WEEKS):
        year.pass_week(week)
        if week >= WARM_UP_WEEKS and week % 4 == 0:
            samples.append(resources.sample(swarm))
    log, metrics = swarm.log("m1"), swarm.metrics("m1")
    assert [task["ID"] for task in swarm.tasks("m1", "site")] == [year.site["ID"]]
    assert all(5 <= len(expiries) <= 10 for expiries in year.expiries.values()), year.expiries
    assert len(swarm.acme.orders()) in (6, 7)
    assert int(re.findall(r"gets a new key \(epoch (\d+)", log)[-1]) >= len(LEAPS) * WEEKS
    assert len(set(re.findall(r"removed node (\w+) is forgotten", log))) == 10
    assert {found["Spec"]["Name"] for found in swarm.get("m1", "/tokens")} == {f"week{n}" for n in range(48, WEEKS)}
    assert metrics["swarm_raft_snapshot_latency_seconds_count"] >= metrics["shoal_raft_commit_index"] // 400 > 0
    created = [record["Object"] for record in swarm.get("m1", "/audit", operation="ConfigCreate")]
    assert year.configs[-1] in created and year.configs[0] not in created
    assert len(swarm.get("m1", "/services/app/history")["Versions"]) == 10
    for service in "app", "daily":
        soon(f"the task history of {service}", lambda: len(swarm.tasks("m1", service, False)) <= HISTORY + 1)
    soon("the collection of images", lambda: swarm.log("w1").count("which was unused for") >= WEEKS - HISTORY - 2)
    # The kernel expires connections in real time.
    assert not {name: how for name, how in trend.growing(samples).items() if "conntrack" not in name}


def test_managers_work_while_32_bits_of_milliseconds_wrap(make_cluster):
    swarm = make_cluster(3, 1, kind=LeapingCluster)
    swarm.start_clock()
    swarm.create_service("site", on="w1", Healthcheck={"Test": ["CMD", "true"], "Interval": SECOND // 2,
                                                       "Timeout": WAIT_S * SECOND})
    task = swarm.wait_tasks("site", 1)[0]
    container, period_s = f"/containers/{task['Status']['ContainerStatus']['ContainerID']}/json", 2**31 / 1000
    for _ in range(3):  # Both signed and unsigned counters wrap, since the boot and since the daemons' start.
        uptime = time.monotonic() + swarm.offset
        swarm.leap(int((math.floor(uptime / period_s) + 1) * period_s - uptime) - 8)
        assert_stays("the task runs", lambda: swarm.get("w1", container)["State"]["Running"], 10, every=1)
        wrapped = swarm.now()
        soon("a health check", lambda: seconds_of(swarm.get("w1", container)["State"]["Health"]["Log"][-1]["Start"])
             > wrapped)
        swarm.depose(swarm.leader(WAIT_S))
        swarm.wait_state(swarm.create_service(mode={"ReplicatedJob": {}}, command="true", on="w1"), "complete")
        assert [found["ID"] for found in swarm.tasks("m1", "site")] == [task["ID"]]
