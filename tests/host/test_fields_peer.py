"""
Compares every field of a container's Config and HostConfig with dockerd 26.1, singly and in random combinations.

The comparison covers the status codes of create and start, the inspect document, and what the container sees. Shoal
must also accept its own inspect document in update and create, and end up with the same settings.
"""

import random
import re

import needs
import pytest
from apilib import call, get
from differences import unexplained
from enginelib import TOP
from fieldcases import CONFIG, FIELDS, HOST_CONFIG, settings
from fieldlib import V, create_body, observe, prepare, settings_of
from insidelib import facts
from waiting import chosen_seed

pytestmark = [*needs.ENGINE, pytest.mark.peers]

COMBINATIONS = 25
# The usual values of these fields are unsupported, need hardware, or differ from Docker in every combination.
ALONE = {"CpuRealtimePeriod", "CpuRealtimeRuntime", "Cgroup", "StorageOpt", "DeviceRequests", "IOMaximumIOps",
         "IOMaximumBandwidth", "NetworkDisabled", "Privileged"}
# Both engines refuse the invalid values of these fields at creation, whatever the other fields are.
REFUSED = ["Memory", "CpuPeriod", "CpusetCpus", "OomScoreAdj", "RestartPolicy", "StopSignal", "WorkingDir", "PidMode"]


@pytest.fixture(scope="module")
def engines(daemon, dockerd):
    for engine in daemon, dockerd:
        prepare(engine)
    return daemon, dockerd


def unequal(ours, theirs, path):
    """Yields (name, ours, theirs) for each difference. As for a client in Go, all empty values are equal."""
    if isinstance(ours, dict) and isinstance(theirs, dict):
        for key in sorted({*ours, *theirs}):
            yield from unequal(ours.get(key), theirs.get(key), f"{path}.{key}")
    elif isinstance(ours, list) and isinstance(theirs, list) and len(ours) == len(theirs):
        for one, other in zip(ours, theirs):
            yield from unequal(one, other, path)
    elif ours != theirs and (ours or theirs or 0 in (ours, theirs)):
        yield path, ours, theirs


def inside(seen, fields):
    output = seen.get("output", "")
    found = facts(output) if output.endswith("end") else {"output": output}
    found.update({f"device.{rule}": True for rule in found.pop("resource.devices.list", [])})
    if fields.get("NetworkMode") in ("host", "net"):  # test_inside_peer.py compares these
        return {name: value for name, value in found.items() if not name.startswith(("link.", "route.", "socket."))}
    return found


def outcome_differences(case, ours, theirs):
    """Names a difference in the status codes by its kind, so that the manual permits no other."""
    one, other = ((seen["create"], seen.get("start")) for seen in (ours, theirs))
    if one == other:
        return []
    if one == (201, 204):
        kind = "warning" if ours["messages"]["create"] else "accepted"
    else:
        kind = f"start-{one[1]}" if one[1] else str(one[0])
    return [(f"{case}:{kind}", (one, ours["messages"]), (other, theirs["messages"]))]


def round_trip_problems(case, seen):
    for step in ("update", "recreate") if "exited" in seen else ():
        if seen[step] >= 300:
            yield f"{case}: {step} refuses the inspect document: {seen['messages'][step]}"
            continue
        for name, after, before in unequal(seen[f"{step}d"], seen["exited"], case):
            yield f"{name}: {step} changes {before!r} to {after!r}"


def problems(case, fields, ours, theirs):
    found = outcome_differences(case, ours, theirs)
    if not found:
        documents = (d for part in ("created", "exit") for d in unequal(ours.get(part), theirs.get(part), case))
        found += [d for d in documents if unexplained("API documents", [d])]
        views = unequal(inside(ours, fields), inside(theirs, fields), case)
        found += [d for d in views if unexplained("Inside a container", [d])]
    return [*unexplained("Container fields", found), *round_trip_problems(case, ours)]


def names_field(message, name):
    """The messages that come from Docker have the words of the name in prose."""
    words = re.findall("[A-Z][a-z]+|[A-Z]+(?![a-z])", name.removesuffix("s"))
    text = message.lower().replace("volume name", "bind").replace(" ", "")
    return all(word.lower() in text for word in words)


def case_problems(name, kind, ours, theirs):
    lines = problems(f"{name}.{kind}", settings(name, kind), ours, theirs)
    message = ours["messages"]["create"]
    if message and kind.startswith("invalid") and not names_field(message, name):
        lines.append(f"{name}.{kind}: the message does not name the field: {message}")
    return lines


@pytest.mark.parametrize("table, cases", [("container_config", CONFIG), ("host_config", HOST_CONFIG)])
def test_every_field_has_cases(table, cases):
    rows = (TOP / "model/host/container.c").read_text().split(f" {table}_fields[] = ")[1].split("};")[0]
    assert set(re.findall(r'"(\w+)"', rows)) == set(cases)


@pytest.mark.parametrize("name", FIELDS)
def test_a_field_behaves_the_same(engines, name):
    lines = [line for kind in FIELDS[name]
             for line in case_problems(name, kind, *(observe(engine, settings(name, kind)) for engine in engines))]
    assert not lines, "\n".join(lines)


def combination(chance):
    fields = {}
    for name in chance.sample(sorted(set(FIELDS) - ALONE), 12):
        fields.update(settings(name, "usual" if name == "Image" or chance.random() < 0.8 else "zero"))
    if fields.get("UTSMode"):  # Docker finds this conflict only at the start
        fields.pop("Domainname", None)
    return fields


@pytest.mark.parametrize("number", range(COMBINATIONS))
def test_a_combination_behaves_the_same(engines, number):
    chance = random.Random(f"{chosen_seed()}.{number}")
    fields = combination(chance)
    if number % 5 == 0:
        fields.update(settings(chance.choice(REFUSED), "invalid"))
    lines = problems("combination", fields, *(observe(engine, fields) for engine in engines))
    assert not lines, "\n".join([*lines, repr(fields)])


@pytest.mark.parametrize("running", [False, True])
@pytest.mark.parametrize("endpoint", [{}, {
    "Aliases": ["alias"], "Links": ["donor:other"], "MacAddress": "02:00:00:00:00:07",
    "IPAMConfig": {"IPv4Address": "10.7.0.9"}}])
def test_connect_and_update_accept_the_inspect_document(engines, name, endpoint, running):
    def inspect():
        found = get(engine, f"{V}/containers/{name}/json")["NetworkSettings"]["Networks"][name]
        assigned = ["EndpointID"] if endpoint else ["EndpointID", "IPAddress", "MacAddress"]
        return found, {**settings_of(engine, name), "endpoint": {**found, **dict.fromkeys(assigned)}}

    fields = {"Cmd": ["sleep", "1000"], "NetworkMode": "bridge"}
    for key in "MemorySwap", "NanoCpus", "CpusetCpus", "PidsLimit", "BlkioDeviceReadBps", "VolumesFrom", "PidMode":
        fields.update(settings(key, "usual"))
    for engine in engines:
        engine.docker("network", "create", "--subnet", "10.7.0.0/24", name)
        try:
            call(engine, "POST", f"{V}/containers/create?name={name}", create_body(engine, fields))
            call(engine, "POST", f"{V}/networks/{name}/connect", {"Container": name, "EndpointConfig": endpoint})
            if running:
                engine.docker("start", name)
            shown, before = inspect()
            engine.docker("network", "disconnect", name, name)
            call(engine, "POST", f"{V}/networks/{name}/connect", {"Container": name, "EndpointConfig": shown})
            call(engine, "POST", f"{V}/containers/{name}/update", before["HostConfig"])
            assert not list(unequal(inspect()[1], before, type(engine).__name__))
        finally:
            engine.run("rm", "-f", name)
            engine.run("network", "rm", name)
