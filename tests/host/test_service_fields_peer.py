"""
Compares the handling of every field of a ServiceSpec with that of dockerd 26.1.

Each case creates a service on both engines. The facts are the status code, the stored specification, the state that the
first task reaches, and its container's settings. Sending the inspected specification back must change nothing.
"""

import copy
import json
import random
import re

import needs
import pytest
from apilib import call, get, request
from differences import unexplained
from enginelib import IMAGE
from servicecases import FIELDS
from waiting import chosen_seed, wait_for

pytestmark = [*needs.ENGINE, pytest.mark.peers]

V = "/v1.45"  # the newest version of dockerd 26.1
# Without virtual addresses, dockerd needs no IPVS.
BASE = {"Name": "subject", "EndpointSpec": {"Mode": "dnsrr"}, "TaskTemplate": {
    "ContainerSpec": {"Image": "@IMAGE", "Args": ["sleep", "1000"], "StopSignal": "SIGKILL", "StopGracePeriod": 0}}}


def flatten(value, path):
    """Returns {path: value} for each value in a document that is not empty or zero."""
    if not isinstance(value, (dict, list)):
        return {path: value} if value else {}
    members = value.items() if isinstance(value, dict) else enumerate(value)
    return {name: leaf for key, member in members for name, leaf in flatten(member, f"{path}.{key}").items()}


class Swarm:
    """A swarm of one node with the objects that the cases refer to."""

    def __init__(self, engine):
        self.engine = engine
        engine.docker("swarm", "init", "--advertise-addr", "127.0.0.1", "--listen-addr", "127.0.0.1:2377")
        engine.docker("network", "create", "-d", "overlay", "net")
        engine.docker("network", "create", "local")
        (engine.root / "dir").mkdir()
        self.values = {"@DIR": f"{engine.root}/dir", "@IMAGE": get(engine, f"{V}/images/{IMAGE}/json")["Id"]}
        for kind in "secret", "config":
            self.values["@" + kind.upper()] = engine.docker(kind, "create", kind, "-", text="content")

    def specification(self, fields):
        spec = copy.deepcopy(BASE)
        for path, value in fields.items():
            *parents, name = path.split(".")
            section = spec
            for parent in parents:
                section = section.setdefault(parent, {})
            section[name] = value
        return json.loads(re.sub("@[A-Z]+", lambda found: self.values[found[0]], json.dumps(spec)))

    def tasks(self, service):
        return get(self.engine, f'{V}/tasks?filters={{"service":["{service}"]}}')

    def effect(self, service):
        """Returns None until a task runs, has failed or is known to fit on no node."""
        for status in (task["Status"] for task in self.tasks(service)):
            if status["State"] == "running":
                found = get(self.engine, f"{V}/containers/{status['ContainerStatus']['ContainerID']}/json")
                found["Config"]["Env"].sort()
                options = found["HostConfig"]["SecurityOpt"] or []
                found["HostConfig"]["SecurityOpt"] = sorted(option.removesuffix("=true") for option in options)
                return {"task": "running", "Config": found["Config"], "HostConfig": found["HostConfig"],
                        "command": [found["Path"], *found["Args"]]}
            if status.get("Err"):
                return {"task": "pending" if status["State"] == "pending" else "failed"}
        return None

    def round_trip(self, service):
        """Returns whether an update accepts the inspected specification and stores it unchanged."""
        before = get(self.engine, f"{V}/services/{service}")
        response = request(self.engine, "POST", f"{V}/services/{service}/update?version={before['Version']['Index']}",
                           before["Spec"])
        if b"out of sequence" in response.data:
            return self.round_trip(service)
        return response.status == 200 and get(self.engine, f"{V}/services/{service}")["Spec"] == before["Spec"]

    def observe(self, fields):
        """Returns the facts of a service with these fields, and the message if it is refused."""
        response = request(self.engine, "POST", f"{V}/services/create", self.specification(fields))
        document = json.loads(response.data)
        if response.status != 201:
            return {".status": response.status}, document["message"]
        service = document["ID"]
        try:
            seen = {"status": 201, "Spec": get(self.engine, f"{V}/services/{service}")["Spec"]}
            if seen["Spec"]["Mode"] != {"Replicated": {"Replicas": 0}}:
                seen |= wait_for(f"a result for {fields}", lambda: self.effect(service), 60,
                                 show=lambda: json.dumps(self.tasks(service)))
            seen["round-trip"] = self.round_trip(service)
        finally:
            call(self.engine, "DELETE", f"{V}/services/{service}")
        text = json.dumps(seen).replace(self.values["@DIR"], "@DIR").replace(seen["Spec"]["Name"], "NAME")
        return flatten(json.loads(re.sub(r"\b([0-9a-f]{64}|[0-9a-z]{25}|[0-9a-f]{12})\b", "ID", text)), ""), ""


def differing(ours, theirs):
    """Returns (name, ours, theirs) for each difference. Those that follow from the status or the state are left out."""
    if ours[".status"] == 400 and theirs.get(".task") == "failed":
        return [(".refused-early", 400, "a task that fails")]
    if ours[".status"] in (400, 404) and theirs[".status"] == 500:
        return [(".client-error", ours[".status"], 500)]
    names = [name for name in sorted({*ours, *theirs}) if ours.get(name) != theirs.get(name)]
    causes = [name for name in (".status", ".task") if name in names]
    return [(name, ours.get(name), theirs.get(name)) for name in causes[:1] or names]


@pytest.fixture(scope="module")
def compare(daemon, dockerd):
    """Returns a function that gives a line for each problem of a case."""
    shoal, docker = Swarm(daemon), Swarm(dockerd)
    plain = [swarm.observe({})[0] for swarm in (shoal, docker)]
    assert [facts[".task"] for facts in plain] == ["running"] * 2
    common = differing(*plain)  # test_api_peer.py checks these

    def problems(case, fields):
        (ours, message), (theirs, _) = shoal.observe(fields), docker.observe(fields)
        lines = unexplained("Fields of a service", [(case + name, *values) for name, *values in differing(ours, theirs)
                                                    if (name, *values) not in common])
        letters = re.sub("[^a-z]", "", message.lower())
        if message and not any(path.split(".")[-1].lower().rstrip("s") in letters for path in fields):
            lines.append(f"{case}: the message does not name the field: {message}")
        if not message and not ours.get(".round-trip"):
            lines.append(f"{case}: the inspected specification cannot be sent back")
        return lines

    yield problems
    daemon.docker("swarm", "leave", "--force")


@pytest.mark.parametrize("path", FIELDS)
def test_a_field_is_handled_as_by_docker(compare, path):
    lines = [line for kind, value in FIELDS[path].items() for line in compare(f"{path}.{kind}", {path: value})]
    assert not lines, "\n".join(lines)


def test_combined_fields_are_handled_as_by_docker(compare):
    rng = random.Random(chosen_seed())
    # With the other fields, no task would run.
    paths = [path for path, cases in FIELDS.items()
             if "usual" in cases and not path.endswith(("Image", "CredentialSpec", "GenericResources", "Spec.Mode"))]
    for _ in range(20):
        fields = {path: FIELDS[path][rng.choice(["usual", "usual", "zero"])] for path in rng.sample(paths, 16)}
        lines = compare("combined", fields)
        assert not lines, "\n".join([*lines, json.dumps(fields)])
