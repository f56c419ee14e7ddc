"""Runs deploy/test in this process, on jobs that a test supplies, in a repository and a cache of the test's own."""

import os
import subprocess
from types import SimpleNamespace
from unittest import mock

import run
from runner import parts, results
from runner.jobs import Job


def shell(name, script, part="part", **options):
    return Job(part, name, ["bash", "-c", script], options.pop("read", results.of_program), **options)


def runner(monkeypatch, capsys, directory):
    """
    Returns a function that runs deploy/test with one part, which consists of the given jobs. It returns the exit
    status and the lines printed. The tree whose results are recorded is `directory`/tree.
    """
    tree = directory / "tree"
    subprocess.run(["git", "init", "-q", tree], check=True)
    (tree / "main.c").touch()

    def call(*listed, words=(), part=None, hide=False, **variables):
        monkeypatch.setattr(parts, "PARTS", {"part": part or (lambda plan: plan.jobs.extend(listed))})
        monkeypatch.setattr(parts, "SLOW_PARTS", ("part",))
        monkeypatch.setattr(run, "Tree", lambda _, real=run.Tree: real(tree))
        monkeypatch.setattr(run, "install", lambda groups: None)
        if not hide:  # It takes half a second.
            monkeypatch.setattr(run, "hide_undeclared_programs", lambda *_: None)
        monkeypatch.setattr(run, "signal", SimpleNamespace(signal=lambda *_: None))
        monkeypatch.setattr(run.tempfile, "tempdir", str(directory))
        kept = {name: value for name, value in os.environ.items() if not name.startswith(("SHOAL_", "PYTEST_ADDOPTS"))}
        with mock.patch.dict(os.environ, kept | variables, XDG_CACHE_HOME=str(directory), clear=True):
            return run.main([*words, "part"]), capsys.readouterr().out.splitlines()
    return call
