"""
Operations on one host, many at once, while its daemon dies just before one of the changes that it makes to files or to
the kernel: what was acknowledged holds, nothing runs twice, and once all is removed nothing is left of it.
"""

import threading

import pytest
from faultlib import preload
from operations import Operator
from swarmlib import IMAGE
from waiting import wait_for

OPERATORS = 4
CHANGES = (300, 2000, 2000)  # before one of so many a daemon ends: some die as they start
LIFE_S = 3  # so long one lives that does not make as many


@pytest.fixture(name="host")
def host_fixture(make_cluster):
    return make_cluster(1, 0, formed=False)


def devices(host):
    text = host.inside("m1", "ip", "-o", "link")
    return {line.split(": ")[1].split("@")[0] for line in text.splitlines()}


def wait_dead(host, seconds):
    try:
        wait_for("its end", lambda: host.daemon("m1") is None, seconds)
    except AssertionError:
        host.tool("kill", "m1", check=False)  # it may have ended by itself just now


def die_again_and_again(host, chance, seconds, library):
    """By the chance of the test: before which change each daemon ends. How many did."""
    end, deaths = threading.Event(), 0
    timer = threading.Timer(seconds, end.set)
    timer.start()
    while not end.is_set():
        at = chance.randrange(1, chance.choice(CHANGES))
        host.environment("m1", LD_PRELOAD=library, DEATH_AT=at)
        host.tool("start", "m1", check=False)
        wait_dead(host, chance.uniform(0, LIFE_S))
        deaths += 1
    host.environment("m1")
    host.tool("start", "m1")
    return deaths


def names_of(host, kind):
    if kind == "container":
        return {c["Names"][0][1:] for c in host.containers("m1", everything=True)}
    if kind == "image":
        return {t for i in host.get("m1", "/images/json") for t in i["RepoTags"]} - {IMAGE}
    if kind == "volume":
        return {v["Name"] for v in host.get("m1", "/volumes")["Volumes"] or []}
    return {n["Name"] for n in host.get("m1", "/networks")} - {"bridge", "host", "none"}


def starts_of(host, volume):
    file = host.dir / f"m1/data/volumes/{volume.name}/_data/starts"
    return len(file.read_text().splitlines()) if file.exists() else 0


def assert_nothing_left(host, before):
    wait_for("no device is left", lambda: devices(host) <= before,
             show=lambda: host.inside("m1", "ip", "link") + host.log("m1")[-6000:])
    left = host.dir / "m1"
    kept = [*left.glob("data/containers/*"), *left.glob("run/containers/*")]
    kept += [p for p in left.glob("data/volumes/*") if p.is_dir()]
    assert not kept
    mounts = host.inside("m1", "cat", "/proc/self/mountinfo")
    assert "/containers/" not in mounts, mounts


def test_operations_under_a_daemon_that_dies(host, chance, seconds, tmp_path):
    library = preload(tmp_path, "death_shim.c")
    wait_for("the default bridge, which is made after the daemon answers", lambda: "shoal0" in devices(host))
    before = devices(host)
    stopping = threading.Event()
    operators = [
        Operator(host, type(chance)(chance.random()), i, stopping) for i in range(OPERATORS)
    ]
    host.kill_now("m1")
    host.wait_ended("m1")
    for operator in operators:
        operator.start()
    try:
        deaths = die_again_and_again(host, chance, seconds, library)
    finally:
        stopping.set()
        for operator in operators:
            operator.join()
    done = sum(operator.done for operator in operators)
    print(f"{done} operations were acknowledged, {deaths} daemons died")
    for operator in operators:
        if operator.wrong:
            print(*operator.history[-20:], sep="\n")
    assert not [text for operator in operators for text in operator.wrong]
    assert done > OPERATORS
    things = [t for operator in operators for t in operator.things() if t.state]
    for kind in ("container", "network", "volume", "image"):
        mine = {t.name: t for t in things if t.kind == kind}
        assert names_of(host, kind) == set(mine)
        for thing in mine.values():
            if kind == "volume":
                assert starts_of(host, thing) <= thing.starts, "started more often than asked"
            host.ask("m1", "DELETE", f"/{kind}s/{thing.name}?force=1")
    assert_nothing_left(host, before)
