"""deploy/version: later sources have a later version for every program that compares versions."""

import ctypes
import itertools
import os
import re
import shutil
import subprocess
from pathlib import Path

import privileges
import pytest
from installlib import TOP, run
from waiting import let_pass

NOON = 1_800_014_400  # 2027-01-15 12:00:00 UTC
DIRECTORIES = "agent api base builder cli main manager model net node runtime scheduler ui cmake deploy docs examples"
ENVIRONMENT = {"PATH": os.environ["PATH"], "TZ": "JST-9", "GIT_CONFIG_NOSYSTEM": "1"}


def git(tree, *words, time=NOON):
    return run("git", "-C", tree, "-c", "user.name=A", "-c", "user.email=a@example.com", *words,
               env={**ENVIRONMENT, "GIT_COMMITTER_DATE": f"@{time} +0900"}).strip()


def version(tree, **variables):
    return run(tree / "deploy/version", env={**ENVIRONMENT, **variables}).strip()


def commit(tree, time):
    git(tree, "commit", "--allow-empty", "--message", "A change", time=time)
    return version(tree)


def assert_ascending(*versions):
    for old, new in itertools.pairwise(versions):
        assert ctypes.CDLL(None).strverscmp(old.encode(), new.encode()) < 0, (old, new)
        assert run("sort", "-V", input=f"{new}\n{old}\n").split() == [old, new]
        assert subprocess.run(["dpkg", "--compare-versions", f"{old}-2", "lt", f"{new}-1"], check=False).returncode == 0
        if shutil.which("rpm"):
            assert run("rpm", "--eval", f"%{{lua: print(rpm.vercmp('{old}', '{new}'))}}").strip() == "-1", (old, new)


@pytest.fixture(name="tree")
def tree_fixture(tmp_path):
    """A checkout with one commit."""
    tree = tmp_path / "a checkout"
    for name in *DIRECTORIES.split(), "tests":
        (tree / name).mkdir(parents=True)
        (tree / name / "file.c").touch()
    for name in ".gitattributes", "deploy/version":
        shutil.copy(TOP / name, tree / name)
    (tree / "CMakeLists.txt").write_text("project(shoal VERSION 0.3.0 LANGUAGES C)\n")
    git(tree, "init")
    git(tree, "add", ".")
    commit(tree, NOON)
    return tree


def test_a_build_lies_between_its_release_and_the_next(tree):
    assert version(tree) == "0.3.0+git20270115120000.1." + git(tree, "rev-parse", "HEAD")[:8]
    assert_ascending("0.3.0", version(tree), "0.3.1", "0.4.0")
    # The packages of 0.3.0 have the time of their build, which may be after any commit.
    run("dpkg", "--compare-versions", "0.3.0+20991231000000", "lt", version(tree) + "-1")


def test_a_later_commit_is_later_also_in_the_same_second_and_under_a_wrong_clock(tree):
    times = [NOON] * 10 + [NOON + 1, NOON - 9000, NOON + 10**8, NOON + 2, NOON + 3]
    assert_ascending(version(tree), *(commit(tree, time) for time in times))


def test_a_shallow_clone_and_an_archive_have_the_version_of_their_commit(tree, tmp_path):
    expected = commit(tree, NOON + 60)
    git(tmp_path, "clone", "--depth=1", tree.as_uri(), "shallow")
    assert version(tmp_path / "shallow") == expected
    git(tree, "archive", "--prefix=export/", "--output", tmp_path / "export.tar", "HEAD")
    run("tar", "-xf", tmp_path / "export.tar", "-C", tree)  # inside a checkout, which must not count
    commit(tree, NOON + 120)
    assert version(tree / "export") == expected
    os.utime(tree / "export/base/file.c", (NOON + 90, NOON + 90))
    assert_ascending(expected, version(tree / "export"), version(tree))


def test_each_uncommitted_change_gives_a_later_version(tree):
    versions = [version(tree)]
    for change in ("touch cli/new.c", "echo 1 >base/file.c", "echo 2 >base/file.c", "echo 1 >deploy/file.c",
                   "git checkout -q deploy", "rm net/file.c", "git rm -q api/file.c"):
        let_pass(0.02, "the times of files have a resolution of a clock tick")
        run("sh", "-c", change, cwd=tree, env=ENVIRONMENT)
        versions.append(version(tree))
    assert version(tree) == versions[-1]
    assert_ascending(*versions, commit(tree, NOON))


def test_files_that_are_not_part_of_a_build_leave_the_version_alone(tree):
    expected = version(tree)
    run("sh", "-c", "echo 1 >tests/file.c; mkdir out; touch out/a.c shoal.deb examples/password base/file.c", cwd=tree)
    assert version(tree) == expected


@privileges.needs_privileges
def test_root_reads_another_user_s_checkout_and_leaves_its_index_alone(tree):
    expected = version(tree)
    run("chown", "-R", "1234", tree)
    assert version(tree) == expected
    assert Path(tree, ".git/index").stat().st_uid == 1234


def test_a_tree_without_a_commit_is_ordered_by_its_files(tree):
    for name in ".git", "docs":
        shutil.rmtree(tree / name)
    run("find", tree, "-exec", "touch", "-d", f"@{NOON}", "{}", "+")
    first = version(tree)
    assert re.fullmatch(r"0\.3\.0\+git20270115120000\.0\.[0-9a-f]{8}", first)
    (tree / "base/file.c").write_text("1")
    os.utime(tree / "base/file.c", (NOON + 1, NOON + 1))
    assert_ascending("0.3.0", first, version(tree), "0.4.0")
    dated = version(tree, SOURCE_DATE_EPOCH=str(NOON))
    assert dated != first and dated[:-8] == first[:-8]
