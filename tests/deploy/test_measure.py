"""The tools in tests/measure: the mutations, their sandbox and the coverage report."""

import os
import subprocess

import privileges
import pytest
from measure import areas, coverage, mutants, mutations, sandbox

pytestmark = [pytest.mark.meta, pytest.mark.slow]
PROGRAM = """\
#include <stdio.h>
#define UNTOUCHED(a) if (a < 1)
int main(int argc, char **argv)
{
\t/* if (a < b) */
\tif (argc < 1 || argv[0][0] == ')')
\t\tputs("never");
\tputs("if (a && b)");
\treturn 0;
}
"""


def test_only_code_is_mutated():
    assert [(m.line, m.mutated) for m in mutations.candidates("a.c", PROGRAM)] == [
        (6, "!(argc < 1 || argv[0][0] == ')')"), (6, "argc <= 1 || argv[0][0] == ')'"),
        (6, "argc < 1 && argv[0][0] == ')'"), (7, "(void)0"), (8, "(void)0")]


def test_only_the_selected_mutant_is_active_and_those_reached_are_recorded(tmp_path):
    found, state = list(mutations.candidates("a.c", PROGRAM)), tmp_path / "state"
    subprocess.run(["gcc", "-I", areas.TOP, f'-DMUTANT_FILE="{state}"', "-o", tmp_path / "a", "-xc", "-"], check=True,
                   input=mutations.rewrite("a.c", PROGRAM, [found[1], *found[3:]]), text=True)

    def run(number):
        state.write_bytes(bytes([number, 0, 0, 0]))
        return subprocess.check_output([tmp_path / "a"], text=True), list(state.read_bytes()[1:])

    assert run(0) == run(2) == ("if (a && b)\n", [1, 0, 1])
    assert run(1) == ("never\nif (a && b)\n", [1, 1, 1])
    assert run(3) == ("", [1, 0, 1])


def test_a_seed_chooses_200_places():
    assert len({(m.file, m.start) for m in mutations.choose(1)}) == 200 < mutants.STATE_SIZE


@privileges.needs_privileges
def test_the_sandbox_hides_processes_and_protects_files(tmp_path):
    script = (f"test ! -e /proc/{os.getpid()} && test ! -w /etc && test ! -w /dev && test ! -w '{areas.TOP}' && "
              "touch /tmp/file && exit 3")
    assert sandbox.run(["sh", "-c", script], tmp_path) == 3
    assert (tmp_path / "file").exists()
    # timing: the timeout is expected to expire
    assert sandbox.run(["sh", "-c", "setsid sleep 600 & sleep 600"], tmp_path, timeout=0.5) is None


def test_coverage_is_summed_by_module_and_area():
    counts, missed = coverage.read_lcov("".join(
        f"SF:{file}\nDA:7,10\nDA:8,0\nBRF:4\nBRH:1\nLF:2\nLH:1\nend_of_record\n"
        for file in (areas.TOP / "manager/raft/raft_io.c", "../manager/replica/replica.c", "/usr/include/uthash.h")))
    assert missed == {"manager/raft/raft_io.c": [8], "manager/replica/replica.c": [8]}
    rows = [" ".join(row.split()) for row in coverage.table(counts)]
    assert {"manager/raft 2 50.0% 4 25.0%", "area raft 4 50.0% 8 25.0%", "total 4 50.0% 8 25.0%"} <= set(rows)
