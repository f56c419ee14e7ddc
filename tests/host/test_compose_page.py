"""docs/reference/compose.md has each key, and a deployment refuses exactly the keys that it calls refused.

test_stack_keys.py, which is slow, compares the ignored keys with what changes in a running stack.
"""

import json
import re
import subprocess

import needs
import pytest
from composekeys import PAGE, keys_of, row_of, rows, schema_paths
from enginelib import BUILD, IMAGE, TOP
from referencelib import needs_yaml

pytestmark = [*needs.ENGINE, needs_yaml]
SHOAL = BUILD / "bin/shoal"
# Other keys get "x". A value of the wrong type causes an error, but not one that says "not supported".
VALUES = {"cpu_period": 50000, "selinux": "Z", "network_mode": "host", "platform": "linux/amd64", "format": "raw",
          "pull_policy": "always", "userns_mode": "host"}


def is_named(path):
    """Returns whether the key has a row, is in the notes of the row above it, or is below a key without effect."""
    keys, support, notes = row_of(path)
    return keys == keys_of(path) or f"`{path[-1]}`" in notes or support in ("Ignored", "Refused")


def test_each_key_of_the_schema_is_on_the_page():
    assert [path for path in schema_paths() if not is_named(path)] == []
    assert {support for support, _ in rows().values()} == {"Applied", "Differs", "Ignored", "Refused"}


def test_each_key_of_the_readers_tables_is_on_the_page():
    source = "".join(path.read_text() for path in (TOP / "model/compose").glob("*.c"))
    keys = set(re.findall(r'(?:\{\.name = |\bNO(?:_BUT)?\()"(\w+)"', source))
    assert len(keys) > 150
    assert keys - set(re.findall(r"(?<=[`.])\w+(?=`)", PAGE.read_text())) == set()


def file_with(path):
    """Returns a Compose file that has the key, and uses the object that the key belongs to."""
    value = VALUES.get(path[-1], "x")
    for step in reversed(path):
        value = [value] if step == 0 else {step: value}
    service = value.setdefault("services", {"a": {}})
    if isinstance(service, dict):
        service["a"].setdefault("image", IMAGE)
        if path[:2] == ("networks", "n"):
            service["a"]["networks"] = ["n"]
        elif "networks" in path[2:]:
            value["networks"] = {"n": {}}
    return value


@pytest.fixture
def verdict(swarm, tmp_path):
    def verdict_of(path):
        """Returns "Refused", "unknown" or "accepted". Nothing is deployed."""
        file, command = file_with(path), ["plan"]
        if "build" in path:  # which needs --build beside an image; the invalid key stops the deployment
            file, command = {**file, "networks": "invalid"}, ["deploy", "--build"]
        done = subprocess.run([SHOAL, "-H", f"unix://{swarm.sock}", "stack", *command, "--resolve-image=never", "-c-",
                               "keys"], input=json.dumps(file), cwd=tmp_path, capture_output=True, text=True,
                              timeout=60)
        if re.search(rf"\b{path[-1]} is not (supported|implemented)", done.stderr, re.I):
            return "Refused"
        return "unknown" if "unknown key" in done.stderr else "accepted"

    return verdict_of


def test_the_refused_keys_are_those_that_the_page_calls_so(verdict):
    paths = {keys_of(path): path for path in [*rows(), *schema_paths()]}
    faults = []
    for keys, path in paths.items():
        row, support, _ = row_of(path)
        expected = "Refused" if support == "Refused" else "accepted"
        if (row == keys or support != "Refused") and (found := verdict(path)) != expected:
            faults.append(f"{'.'.join(keys)} is {found}, but the page says {support}")
    assert not faults, "\n".join(faults)
    assert verdict(("services", "a", "misspelt")) == "unknown"


def test_the_example_prints_its_error(tmp_path):
    file, session = re.findall(r"^```\w+\n(.*?)^```", PAGE.read_text(), re.M | re.S)
    command, expected = session.removeprefix("$ shoal ").split("\n", 1)
    (tmp_path / "compose.yaml").write_text(file)
    done = subprocess.run([SHOAL, *command.split()], cwd=tmp_path, capture_output=True, text=True, timeout=60)
    assert (done.returncode, done.stderr) == (1, expected)
