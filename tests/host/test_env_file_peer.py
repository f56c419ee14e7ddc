"""Each generated file of variables has the values that Compose gives, or an error with its line."""

import json
import random
import re
import subprocess

import outside
import pytest
from shoaldlib import BUILD
from waiting import chosen_seed

pytestmark = [pytest.mark.slow, pytest.mark.peers]
CASES = 4000
BATCH = 90  # The reader reports at most 100 problems.
VARIABLES = {"S": "set", "E": ""}
BEFORE = ["", "", "# it's a comment\n", "\r\n", "P=earlier\n", "P='two\nlines' # c\r\n"]
NAMES = ["A"] * 12 + ["export A", "export\tA", " A", "\u00a0A", "a.b-c[0]", "1A", "é", "S", "A B", "A/B", '"A"', ""]
SEPARATORS = ["="] * 8 + [" = ", ": ", ":", "=\t", "\u00a0=\u00a0", " "]
PIECES = ["a", "Xk7", "é", " ", " ", "\t", "\u00a0", "\r", "#", " #", "=", ":", "'", '"', "`", "{", "}", "{}", "\\",
          "\\\\", "\\n", "\\t", "\\a", "\\c", "\\s", "\\x41", "\\0", "\\0101", "\\0351", "\\0044", "\\$", "\\'", '\\"',
          "$", "$$", "$1", "$2y$10$", "$S-", "${S}", "${E}", "${P:-}", "${U:-d}", "${S:-d}", "${E:-$S}", "${E-d}",
          "${S:+x}", "${U+x}", "${S:?x}", "${U:-${S}}", "${S:-", "${U:-", '${S:-{"a":1}}', "${U:-$$}"]
ENDS = ["\n"] * 6 + ["\r\n", "", " \n", " # c\n", "#c\n", "\nZ=z\n", "\r\nS\n"]


def generate(rng):
    """Returns a file, and the number of the line in which the generated assignment begins."""
    before, quote = rng.choice(BEFORE), rng.choice(["", "'", '"'])
    pieces = PIECES + ["\n"] if quote else PIECES
    value = "".join(rng.choices(pieces, k=rng.randint(0, 5)))
    if re.search(r"\$\{S:-.*\$\{(?![SEPU][-+:}])", value, re.S):  # Only 2.26 checks a default that it does not use.
        return generate(rng)
    line = rng.choice(NAMES) + rng.choice(SEPARATORS) + quote + value + quote
    return before + line + rng.choice(ENDS), before.count("\n") + 1


def project(names):
    return json.dumps({"services": {name: {"image": "i", "env_file": f"{name}.env"} for name in names}})


def shoal_read(files):
    """Returns the variables of each file that the reader accepts, and the line of the error in each other one."""
    files, errors = dict(files), {}
    while True:
        source = {"Variables": VARIABLES, "Directory": "/d",
                  "Files": {"compose.yaml": project(files), **{f"{name}.env": text for name, text in files.items()}}}
        reading = json.loads(subprocess.run([BUILD / "bin/shoal-compose", "st"], input=json.dumps(source), text=True,
                                            capture_output=True, check=True).stdout)
        if not reading.get("Errors"):
            break
        for error in reading["Errors"]:
            found = re.search(r"(c\d+)\.env:(\d+)", f"{error.get('File')}:{error.get('Line')} {error['Message']}")
            assert found, error
            errors.setdefault(found[1], int(found[2]))
            files.pop(found[1], None)
    return {spec["Name"].removeprefix("st_"): dict(entry.split("=", 1) for entry in
                                                   spec["TaskTemplate"]["ContainerSpec"].get("Env") or [])
            for spec in reading["Services"]}, errors


def compose_read(program, directory, files):
    for name, text in files.items():
        (directory / f"{name}.env").write_bytes(text.encode())
    (directory / "compose.yaml").write_text(project(files))
    done = subprocess.run([program, "-p", "st", "config", "--format", "json"], cwd=directory, text=True,
                          env={"HOME": str(directory), **VARIABLES}, capture_output=True, check=False)
    assert done.returncode == 0, (done.stderr, [files[name] for name in re.findall(r"(c\d+)\.env", done.stderr)])
    return {name: {key: value.replace("$$", "$") for key, value in service.get("environment", {}).items()}
            for name, service in json.loads(done.stdout)["services"].items()}


@pytest.mark.parametrize("newest", [False, True])
def test_a_line_has_the_value_that_compose_gives_or_an_error_with_its_line(newest, tmp_path):
    program, rng = outside.docker_plugin("compose", newest), random.Random(chosen_seed())
    cases = {f"c{i}": generate(rng) for i in range(CASES)}
    names, values = list(cases), {}
    for start in range(0, CASES, BATCH):
        accepted, errors = shoal_read({name: cases[name][0] for name in names[start:start + BATCH]})
        values.update(accepted)
        for name, line in errors.items():
            text, first = cases[name]
            assert first <= line <= len(text.rstrip("\n").split("\n")), (text, line)
    assert len(values) > CASES / 2
    expected = compose_read(program, tmp_path, {name: cases[name][0] for name in values})
    # Compose takes a bare name without a final newline for the value of a variable without a name.
    assert not [(cases[name][0], values[name], expected[name]) for name in values
                if values[name] != expected[name] and "" not in expected[name]]
