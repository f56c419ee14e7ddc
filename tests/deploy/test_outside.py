"""How the tests obtain other programs: earlier releases from the history, and packages from Debian's mirror."""

import os
import shutil
import subprocess

import outside
import pytest

pytestmark = pytest.mark.meta


def test_a_release_is_built_from_the_checkout_of_another_user(tmp_path):
    tree = tmp_path / "tree"
    (tree / "deploy").mkdir(parents=True)
    shutil.copy(outside.TOP / "deploy/build-commit", tree / "deploy")
    (tree / "deploy/build").write_text('#!/bin/sh\nmkdir -p "${0%/*}/../build/bin"\n')
    (tree / "deploy/build").chmod(0o755)
    environment = {"PATH": os.environ["PATH"], "HOME": str(tmp_path), "GIT_CONFIG_NOSYSTEM": "1"}
    for words in ("init -q", "add -A", "-c user.name=test -c user.email=test@example.com commit -qm test"):
        subprocess.run(["git", *words.split()], cwd=tree, env=environment, check=True)
    (tmp_path / "link").symlink_to(tree)
    built = subprocess.check_output([tmp_path / "link/deploy/build-commit", "HEAD"], text=True,
                                    env={**environment, "GIT_TEST_ASSUME_DIFFERENT_OWNER": "1"})
    assert os.listdir(built.strip()) == ["bin"]


@pytest.mark.parametrize("uri", ["http://mirror.example/debian/", "mirror+file:{list}/"])
def test_the_debian_mirror_is_a_url_also_if_apt_has_a_list_of_mirrors(tmp_path, monkeypatch, uri):
    mirrors = tmp_path / "debian.list"
    mirrors.write_text("# comment\n\nhttp://mirror.example/debian/\tpriority:1\nhttp://second.example/debian/\n")
    monkeypatch.setattr(outside, "_run", lambda *argv: uri.format(list=mirrors) + "\n")
    assert outside._debian_mirror() == "http://mirror.example/debian/"
