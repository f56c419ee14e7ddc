"""The record of results, and what uses it: the slow tier, --resume and --last-pass."""

import re
import shutil
import sqlite3
import subprocess

import pytest
from releases import RELEASES
from runner import history, parts, plan, record, results, rotation
from runner.jobs import EXCLUSIVE, TOP, Job
from runnerlib import runner, shell

pytestmark = [pytest.mark.meta, pytest.mark.slow]

BACKUP, OTHER, THIRD = (f"tests/cluster/test_{name}.py" for name in ("backup", "other", "third"))
SLOW = ["slow", "--jobs", "1"]
NO_TIME = [*SLOW, "--minutes", "0"]
FAILS_ONCE = "[ -e failed ] || { touch failed; echo FAILED why; exit 1; }"


@pytest.fixture
def main(monkeypatch, capsys, tmp_path):
    return runner(monkeypatch, capsys, tmp_path)


@pytest.fixture
def ran(main, tmp_path):
    """Runs one job for each name, of which `failing` fail. Returns the names in the order in which they started."""
    def call(names, words=(), failing=(), **variables):
        log = tmp_path / "started"
        log.write_text("")
        main(*(shell(name, f"echo {name} >>{log}; exit {int(name in failing)}") for name in names), words=words,
             **variables)
        return log.read_text().split()
    return call


def change(tmp_path, name):
    path = tmp_path / "tree" / name
    path.parent.mkdir(parents=True, exist_ok=True)
    with path.open("a") as file:
        file.write("more\n")


def set_seconds(tmp_path, name, seconds):
    with sqlite3.connect(tmp_path / record.FILE) as database:
        database.execute("UPDATE results SET seconds = ? WHERE key LIKE ?", (seconds, f"part {name}%"))


def test_essential_files_come_first_and_then_the_least_recently_passed(ran):
    for name in "c", "a", "b", BACKUP:
        ran([name])
    assert ran(["a", "b", "c", "new", BACKUP], SLOW) == [BACKUP, "new", "c", "a", "b"]


def test_failed_and_changed_files_come_before_older_passes(ran, tmp_path):
    for name in "old", OTHER, THIRD:
        ran([name])
    ran([THIRD], failing=[THIRD])
    change(tmp_path, OTHER)
    assert ran(["old", "new", OTHER, THIRD], SLOW) == [THIRD, OTHER, "new", "old"]


def test_without_a_record_each_commit_has_an_order_of_its_own(ran, tmp_path):
    def order(message=None):
        if message:
            subprocess.run(["git", "-c", "user.name=test", "-c", "user.email=test@localhost", "commit", "-q",
                            "--allow-empty", "-m", message], cwd=tmp_path / "tree", check=True)
        (tmp_path / record.FILE).unlink(missing_ok=True)
        return ran("abcdefghijklmnop", SLOW)

    assert order("first") == order() != order("second")


def test_only_essential_files_run_when_the_time_is_used_up(main):
    status, lines = main(shell(OTHER, "false"), shell(BACKUP, "true"), words=NO_TIME)
    assert (status, lines[-1]) == (0, "1 passed, 0 failed, 0 skipped")
    assert "The run reached 1 of 2 slow files (50%), among them the 1 essential ones." in lines


def test_a_file_that_would_not_end_in_time_waits_for_the_next_run(ran, tmp_path):
    ran(["long"])
    ran(["short"])
    set_seconds(tmp_path, "long", 600)
    assert ran(["long", "short"], [*SLOW, "--minutes", "10"]) == ["short"]
    assert ran(["long", "short"], [*SLOW, "--minutes", "20"]) == ["long", "short"]


def test_an_exclusive_file_runs_at_the_end_in_the_time_that_it_has_reserved(main, tmp_path):
    def jobs():
        return shell("exclusive", "true", load=EXCLUSIVE), shell("long", "true"), shell("short", "true")

    for job in jobs():
        main(job)
    set_seconds(tmp_path, "exclusive", 300)
    set_seconds(tmp_path, "long", 300)
    exclusive, long, short = jobs()
    main(exclusive, long, short, words=["slow", "--minutes", "10"])
    assert not long.log and 0 < short.ended <= exclusive.started


def test_a_file_that_passes_alone_is_flaky_and_does_not_fail_the_run(main, tmp_path):
    other = shell(THIRD, "touch other", cwd=tmp_path)
    status, lines = main(shell(BACKUP, FAILS_ONCE + "; [ -e other ]", cwd=tmp_path), other, words=SLOW)
    assert (status, lines[-1]) == (0, "2 passed, 0 failed, 0 skipped")
    assert f"FLAKY {BACKUP}: it failed, and then passed alone (exit status 1)" in lines
    assert "    FAILED why" in lines and not [line for line in lines if line.startswith("FAILED")]
    assert (tmp_path / history.FILE).read_text().endswith(f"\t{BACKUP}\n")
    assert re.search(rf" flaky +part {BACKUP}$", main(shell(BACKUP, "true"), words=["--last-pass"])[1][1])


def test_a_second_failure_fails_the_run_and_ends_the_retries(ran, main):
    assert ran([BACKUP, OTHER], SLOW, failing=[BACKUP, OTHER]) == [BACKUP, OTHER, BACKUP]
    status, lines = main(shell(BACKUP, "false"), shell(OTHER, "false"), shell(THIRD, "true"), words=SLOW)
    assert (status, lines[-1]) == (1, "1 passed, 2 failed, 0 skipped")
    assert {f"FAILED {name}: exit status 1" for name in (BACKUP, OTHER)} <= set(lines)


def test_a_test_that_fails_and_then_skips_is_not_flaky(main, tmp_path):
    script = """[ -e failed ] && printf '[ RUN      ] a\\nskipped: needs x86-64\\n[  SKIPPED ] a\\n' && exit
        touch failed; printf '[ RUN      ] a\\n[  FAILED  ] a\\n'; exit 1"""
    status, lines = main(shell(OTHER, script, read=results.of_cmocka, cwd=tmp_path), shell(THIRD, "true"), words=SLOW)
    assert status == 1 and f"FAILED {OTHER}::a: it failed, and then skipped: needs x86-64" in lines


@pytest.mark.parametrize("tier", ["quick", "full"])
def test_the_other_tiers_retry_nothing(ran, tier):
    assert ran([BACKUP], [tier], failing=[BACKUP]) == [BACKUP]


def test_a_file_that_hangs_fails(main, monkeypatch):
    monkeypatch.setattr(rotation, "FILE_TIMEOUT_S", 0.1)
    status, lines = main(shell(OTHER, "exec tail -f /dev/null"), words=SLOW)
    assert status == 1 and f"FAILED {OTHER}: timed out after 0.1 s" in lines


@pytest.mark.parametrize("words, built", [(SLOW, RELEASES), ([*SLOW, "--only", "other"], ()), (["quick"], ())])
def test_the_earlier_releases_are_built_before_the_slow_files_start(main, tmp_path, monkeypatch, words, built):
    def part(plan):
        parts.build_releases(plan)
        plan.jobs.append(shell(OTHER, "cp built seen", cwd=tmp_path))

    (tmp_path / "deploy").mkdir()
    (tmp_path / "deploy/build-commit").write_text('#!/bin/sh\necho "$1" >>built\nexit 1\n')
    (tmp_path / "deploy/build-commit").chmod(0o755)
    (tmp_path / "built").touch()
    monkeypatch.setattr(plan, "Job", lambda *args, **options: Job(*args, **options, cwd=tmp_path))
    assert main(words=words, part=part)[0] == 0
    assert (tmp_path / "seen").read_text().split() == list(built)


def test_essential_files_that_do_not_fit_into_the_overtime_fail_the_run(main, monkeypatch):
    monkeypatch.setattr(rotation, "OVERTIME_S", 0.1)
    status, lines = main(shell(BACKUP, "exec tail -f /dev/null"), shell(OTHER, "true"), words=NO_TIME)
    assert (status, lines[-1]) == (1, "0 passed, 1 failed, 0 skipped")


def test_a_failed_build_fails_the_slow_tier(main):
    build = shell("build", "false", read=results.of_step)
    status, lines = main(build, shell(BACKUP, "true", needs=(build,)), words=SLOW)
    assert status == 1 and f"FAILED {BACKUP}: not run: build failed" in lines


@pytest.mark.parametrize("word", [word for words in rotation.ESSENTIAL.values() for word in words])
def test_every_name_of_essential_files_matches_one(word):
    assert [path for path in TOP.glob("tests/*/test_*.py") if word in path.name]


def test_the_slow_tier_runs_whole_files_and_only_those_with_slow_tests(main, tmp_path, monkeypatch):
    def last_line(*words):
        return main(words=words, part=lambda plan: plan.pytest("part", "tests"))[1][-1]

    (tmp_path / "tests").mkdir()
    shutil.copy(TOP / "tests/pytest.ini", tmp_path / "tests")
    (tmp_path / "tests/test_quick.py").write_text("def test_it(): pass")
    (tmp_path / "tests/test_mixed.py").write_text(
        "import pytest\ndef test_quick(): pass\n@pytest.mark.peers\ndef test_slow(): pass")
    monkeypatch.setattr(plan, "Job", lambda *args, **options: Job(*args, **options, cwd=tmp_path))
    assert last_line("quick") == "2 passed, 0 failed, 0 skipped"
    assert last_line("--last-pass") == "1 of 2 files have passed on this tree."
    assert last_line("slow") == "2 passed, 0 failed, 0 skipped"
    assert last_line("--last-pass") == "2 of 2 files have passed on this tree."


@pytest.mark.parametrize("text, last_line", [
    ("def test_quick(): pass", "1 passed, 0 failed, 0 skipped"),
    ("import pytest\npytest.importorskip('absent')", "1 passed, 1 failed, 0 skipped"),
    ("import absent", "1 passed, 1 failed, 0 skipped"),
    ("import pytest\npytestmark = pytest.mark.slow\ndef test_a(): pytest.exit('stop', 0)",
     "1 passed, 1 failed, 0 skipped")])
def test_a_part_needs_no_slow_test_but_no_file_may_drop_out(main, tmp_path, monkeypatch, text, last_line):
    def part(plan):
        plan.pytest("part", "tests")
        plan.jobs.append(shell(OTHER, "true"))

    (tmp_path / "tests").mkdir()
    shutil.copy(TOP / "tests/pytest.ini", tmp_path / "tests")
    (tmp_path / "tests/test_it.py").write_text(text)
    monkeypatch.setattr(plan, "Job", lambda *args, **options: Job(*args, **options, cwd=tmp_path))
    assert main(words=["slow", "--strict"], part=part)[1][-1] == last_line


def test_resume_runs_only_what_has_not_passed(ran, main):
    ran(["good", "bad"], failing=["bad"])
    assert ran(["good", "bad", "new"], ["--resume", "--jobs", "1"]) == ["bad", "new"]
    status, lines = main(shell("good", "false"), shell("bad", "false"), words=["--resume"])
    assert status == 0 and "2 files had passed on this tree, and did not run again." in lines
    assert ran(["good"]) == ["good"]


def test_resume_continues_a_run_that_reached_its_time_limit(ran, main):
    ran(["first"])
    status, lines = main(shell("first", "false", rank=2), shell("hangs", "exec tail -f /dev/null", rank=1),
                         shell("last", "true"), words=["--resume", "--jobs", "1", "--minutes", "0.005"])
    assert (status, lines[-1]) == (1, "0 passed, 2 failed, 0 skipped")
    assert "To run only the files that have not passed, repeat the command with --resume." in lines
    assert " failed " not in main(shell("hangs", "true"), words=["--last-pass"])[1][1]
    assert ran(["first", "hangs", "last"], ["--resume", "--jobs", "1"]) == ["hangs", "last"]


def test_a_later_failure_cancels_a_pass(ran):
    ran([OTHER])
    ran([OTHER], failing=[OTHER])
    assert ran([OTHER], ["--resume"]) == [OTHER]


@pytest.mark.parametrize("changed, again", [
    ("main.c", [OTHER, THIRD]), ("new.c", [OTHER, THIRD]), ("tests/cluster/clusterlib.py", [OTHER, THIRD]),
    (OTHER, [OTHER]), ("ignored/main.o", [])])
def test_a_change_makes_the_files_due_that_it_can_affect(ran, tmp_path, changed, again):
    (tmp_path / "tree/.gitignore").write_text("ignored/\n")
    ran([OTHER, THIRD])
    change(tmp_path, changed)
    assert sorted(ran([OTHER, THIRD], ["--resume"])) == again


@pytest.mark.parametrize("edited, again", [("main.c", [OTHER]), (OTHER, [OTHER]), (THIRD, [])])
def test_a_pass_does_not_count_if_the_tree_was_edited_during_the_run(ran, main, tmp_path, monkeypatch, edited, again):
    monkeypatch.setattr(record, "EDIT_CHECK_S", 0)
    change(tmp_path, edited)
    main(shell(OTHER, f"echo fixed >{edited}", cwd=tmp_path / "tree"))
    (tmp_path / "tree" / edited).write_text("more\n")
    assert ran([OTHER], ["--resume"]) == again


def test_a_changed_test_file_makes_the_parts_due_that_read_it(main, tmp_path):
    main(shell("rules", "true", "source:lint"))
    change(tmp_path, OTHER)
    assert main(shell("rules", "false", "source:lint"), words=["--resume"])[0] == 1


def test_a_run_on_another_tree_keeps_the_passes_of_this_one(ran, tmp_path):
    ran([OTHER])
    change(tmp_path, "new.c")
    ran([OTHER], failing=[OTHER])
    (tmp_path / "tree/new.c").unlink()
    assert ran([OTHER], ["--resume"]) == []


@pytest.mark.parametrize("variable", ["SHOAL_SEED", *record.PARTIAL_RUN_VARIABLES])
def test_a_pass_with_other_settings_does_not_count(ran, variable):
    ran([OTHER], **{variable: "7"})
    assert ran([OTHER], ["--resume"]) == [OTHER]


@pytest.mark.parametrize("reason, passed", [("needs root", 0), ("needs x86-64", 1)])
def test_a_file_with_an_unexpected_skip_has_not_passed(main, reason, passed):
    def job():
        text = f"[ RUN      ] a\nskipped: {reason}\n[  SKIPPED ] a\n[ RUN      ] b\n[       OK ] b\n"
        return shell("unit", 'printf %s "$TEXT"', read=results.of_cmocka, env={"TEXT": text})

    main(job())
    assert main(job(), words=["--last-pass"])[1][-1] == f"{passed} of 1 files have passed on this tree."


def test_last_pass_lists_every_file_and_runs_none(ran, main, tmp_path):
    for name in "old", "broken", "current":
        change(tmp_path, "main.c")
        ran([name])
    ran(["broken"], failing=["broken"])
    jobs = [shell(name, "true") for name in ("current", "broken", "old", "new")]
    status, lines = main(*jobs, words=["--last-pass"])
    passed = r"\d{4}-\d\d-\d\d \d\d:\d\d +unknown +\d+ s +"
    expected = ["never +part new", f"{passed}part old", f"{passed}failed +part broken",
                f"{passed}this tree +part current", "1 of 4 files have passed on this tree."]
    assert status == 0 and re.fullmatch("\n".join(expected), "\n".join(lines[1:]))
    assert not any(job.log for job in jobs)


def test_the_record_is_bounded_and_failures_do_not_displace_the_last_pass(ran, main, tmp_path):
    ran([OTHER])
    ran([OTHER] * (record.RESULTS_MAX + 1), failing=[OTHER])
    with sqlite3.connect(tmp_path / record.FILE) as database:
        assert database.execute("SELECT count(*) FROM results").fetchone() == (record.RESULTS_MAX + 1,)
    assert not main(shell(OTHER, "true"), words=["--last-pass"])[1][1].startswith("never")


def test_tests_run_although_the_record_is_damaged(main, tmp_path):
    (tmp_path / "shoal").mkdir()
    (tmp_path / record.FILE).write_text("damaged " * 100)
    status, lines = main(shell(OTHER, "true"), shell(THIRD, "true"), words=SLOW)
    assert (status, lines[-1]) == (0, "2 passed, 0 failed, 0 skipped")
    assert sum(line.startswith("cannot use the record of results") for line in lines) == 1


def test_resume_needs_a_repository(main, tmp_path):
    shutil.rmtree(tmp_path / "tree/.git")
    with pytest.raises(SystemExit, match="cannot resume"):
        main(shell(OTHER, "true"), words=["--resume"], GIT_CEILING_DIRECTORIES=str(tmp_path))


@pytest.mark.parametrize("failing, steps", [
    ("nothing", ["quick", "unit:asan", "--budgets", "slow"]), ("slow", ["quick", "unit:asan", "--budgets", "slow"]),
    ("--budgets", ["quick", "unit:asan", "--budgets"]), ("unit:asan", ["quick", "unit:asan"]), ("quick", ["quick"])])
def test_ci_stops_at_the_first_step_that_fails(tmp_path, failing, steps):
    script = f"""#!/bin/bash
        for word; do case $word in quick | unit:asan | --budgets | slow) step=$word ;; esac; done
        echo "${{step:=quick}}" >>steps
        echo "$@" >arguments
        echo "2 passed, 0 failed, 1 skipped"
        [ "$step" != {failing} ]"""
    for name, text in (".ci/run", (TOP / ".ci/run").read_text()), ("deploy/test", script), ("bench/run", script):
        (tmp_path / name).parent.mkdir()
        (tmp_path / name).write_text(text)
        (tmp_path / name).chmod(0o755)
    done = subprocess.run([tmp_path / ".ci/run"], capture_output=True, text=True)
    assert (done.returncode, (tmp_path / "steps").read_text().split()) == (failing != "nothing", steps)
    assert done.stdout.splitlines()[-1] == f"{2 * len(steps)} passed, 0 failed, {len(steps)} skipped"
    assert "--strict" in (tmp_path / "arguments").read_text()
