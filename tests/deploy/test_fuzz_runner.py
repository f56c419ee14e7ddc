"""The fuzz runner: it keeps its time, isolates the fuzzer, keeps failing inputs, and measures the declared lines."""

import math
import os
import random
import re
import subprocess
from pathlib import Path

import pytest
import run
from runner import fuzz, parts
from runner.plan import Plan

pytestmark = [pytest.mark.meta, pytest.mark.slow]

PARSER = """#include <stdlib.h>
#include <string.h>
int word_parse(const char *p, size_t n)
{
    if (n == 5 && memcmp(p, "crash", 5) == 0)
        abort();
    if (n > 10)
        return 1;
    return 0;
}
int unrelated(void)
{
    return 2;
}
"""
FUZZER = """/*
 * Covers: word.c:*_parse
 */
int word_parse(const char *p, unsigned long n);
int LLVMFuzzerTestOneInput(const char *p, unsigned long n) { word_parse(p, n); return 0; }
"""


def write(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    return path


@pytest.fixture
def tools():
    if why := fuzz.obstacle():
        pytest.skip(why)


@pytest.fixture
def main(tools, tmp_path, monkeypatch, capsys):
    """Builds a tree with one fuzzer. Returns a function that runs it and returns the status and the output."""
    root = tmp_path / "tree"
    write(root / "tests/fuzz/corpus/word/seed", "a")
    subprocess.run(["clang", "-fsanitize=fuzzer", "-fprofile-instr-generate", "-fcoverage-mapping",
                    write(root / "word.c", PARSER), write(root / "tests/fuzz/base/fuzz_word.c", FUZZER),
                    "-o", write(root / "build-fuzz/bin/fuzz_word", "old")], check=True)
    monkeypatch.setenv("SHOAL_FUZZ_DIR", str(tmp_path / "work"))
    return lambda *words: (fuzz.main(["word", *words], root), capsys.readouterr().out)


def test_coverage_counts_only_the_declared_functions(main):
    status, output = main("--uncovered")
    assert status == 0 and output.endswith("71 % of 7 lines, BELOW the goal of 90 %\n")
    assert re.findall(r"\d+: (.*)", output) == ["abort();", "return 1;"]


@pytest.mark.parametrize("declared, status, text", [
    ("more/", 0, "  0 % of "), ("more/other.c", 1, "covers more/other.c, but calls nothing in it")])
def test_an_unlinked_file_fails_only_if_it_is_named(main, tmp_path, declared, status, text):
    write(tmp_path / "tree/more/other.c", PARSER)
    write(tmp_path / "tree/tests/fuzz/base/fuzz_word.c", FUZZER.replace(" */", f" * Covers: {declared}\n */"))
    result, output = main()
    assert result == status and text in output


def test_a_failing_input_is_found_kept_and_replayed(main):
    status, output = main("--seconds", "600")
    kept = re.search(r"the input (\S+) fails\n$", output)[1]
    assert (status, Path(kept).read_text()) == (1, "crash")
    assert main("--replay", kept)[0] == 1


def test_a_run_ends_when_its_time_is_over(main, tmp_path):
    write(tmp_path / "tree/tests/fuzz/base/fuzz_word.c", FUZZER.replace(" */", " * Options: -max_len=4\n */"))
    status, output = main("--seconds", "2", "--extend")
    assert status == 0 and int(re.search(r"executions in (\d+) s", output)[1]) >= 2 and "growing" not in output


def test_a_merge_keeps_one_input_for_each_new_path(main, tmp_path):
    inputs = [write(tmp_path / f"work/word/corpus/{n}", "b" * n) for n in (2, 11, 12)]
    assert main("--merge")[0] == 0
    for path in inputs:
        path.unlink()
    assert "85 % of 7 lines" in main()[1]
    fuzz.unpack(tmp_path / "tree/tests/fuzz/corpus/word.tar.gz", inputs[0].parent)
    assert len(list(inputs[0].parent.iterdir())) == 1


def test_the_archive_drops_the_largest_inputs_at_its_limit(tmp_path):
    small = write(tmp_path / "small", "a")
    large = write(tmp_path / "large", random.Random(1).randbytes(fuzz.fuzzers.GENERATED_BYTES_MAX).hex())
    assert fuzz.pack([large, small]) == fuzz.pack([small]) != fuzz.pack([])


def test_the_sandbox_has_its_own_network_and_only_the_given_files(tools, tmp_path):
    hidden, readable, writable = (write(tmp_path / name / "file", name) for name in ("hidden", "readable", "writable"))
    script = f"readlink /proc/self/ns/net; cat {hidden} {readable}; echo new | tee {readable} >{writable}"
    network, seen = subprocess.run([*fuzz.sandbox([readable.parent], [writable.parent]), "sh", "-c", script],
                                   capture_output=True, text=True).stdout.split()
    assert network != os.readlink("/proc/self/ns/net")
    assert (seen, readable.read_text(), writable.read_text()) == ("readable", "readable", "new\n")


@pytest.mark.parametrize("edges, extend, seconds, growing", [
    ([1000, 1004], True, 60, False), ([5, 6, 6], True, 72, False), (range(9), False, 60, False),
    (range(99), True, 60 * fuzz.EXTENSION_FACTOR_MAX, True)])
def test_a_run_is_extended_while_its_coverage_grows(edges, extend, seconds, growing):
    rounds = []

    def run_round(length):
        rounds.append(length)
        return edges[len(rounds) - 1]

    assert (fuzz.run_rounds(run_round, 60, extend), sum(rounds)) == (growing, seconds)


def test_the_dictionary_has_words_but_no_messages_or_includes(tmp_path):
    text = '#include "a/b.h"\n/* "no" */ f(\'"\', "key", "key", "a\\"b", "x", "not found", "%s:", "a\\n");'
    assert fuzz.dictionary([write(tmp_path / "a.c", text)]) == '"key"\n"a\\"b"\n'


def test_minutes_is_the_time_of_each_selected_fuzzer(tools, tmp_path):
    plan = Plan(tmp_path, run.arguments("unit:fuzz --minutes 2 --only /dns$ --merge".split()))
    parts.part_unit_fuzz(plan)
    build, job = plan.jobs
    assert (build.argv[-1], job.argv[1:]) == ("fuzz_dns", ["dns", "--seconds", 120, "--extend", "--merge"])
    assert (plan.args.time_limit, run.arguments("host --minutes 2".split()).time_limit) == (math.inf, 120)
