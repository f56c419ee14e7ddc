"""
Backups and restores with each kind of server, whose credentials stay out of sight.
"""

import subprocess
from pathlib import Path

import pytest
from repositorylib import PASSWORD, Ledger, Repository, fails, ok
from storagelib import SECRET, RestRepository, restics, s3_server, sftp_server
from trafficlib import HUB

pytestmark = [pytest.mark.slow, pytest.mark.swarm(1, 1)]


@pytest.fixture
def directory(swarm, request):
    (path := swarm.base / request.node.name).mkdir()
    yield path
    found = subprocess.run(["grep", "-rlF", "-e", SECRET, "-e", PASSWORD, "-e", "OPENSSH PRIVATE KEY",
                            *(swarm.dir / node for node in swarm.nodes)], capture_output=True, text=True, check=False)
    assert found.stdout == ""


def round_trip(swarm, name, *flags):
    ok(swarm, "m1", "backup", "enable", *flags)
    db = Ledger(swarm, name, "node.hostname==w1")
    db.back_up("saved")
    db.write("later")
    ok(swarm, "m1", "backup", "restore", name)
    assert db.read() == "saved/saved"
    ok(swarm, "m1", "backup", "check")
    return db


def test_s3(swarm, directory):
    flags = ("--repository", f"s3:http://{HUB}:8333/backups", "--password-file", Repository(directory).password,
             "--env-file", env := directory / "env")
    with s3_server(swarm, directory):
        env.write_text(f"AWS_ACCESS_KEY_ID=user-of-s3\nAWS_SECRET_ACCESS_KEY={SECRET}-wrong\n")
        error = fails(swarm, "m1", "backup", "enable", *flags)
        assert SECRET not in error and "there is no repository" not in error
        env.write_text(f"AWS_ACCESS_KEY_ID=user-of-s3\nAWS_SECRET_ACCESS_KEY={SECRET}\n")
        round_trip(swarm, "s3", *flags)


def test_sftp_with_only_the_given_key_and_host(swarm, directory):
    repository = Repository(directory)

    def flags(key, hosts):
        return ("--repository", f"sftp://root@{HUB}:2222/{repository.path}", "--password-file", repository.password,
                "--ssh-key", directory / key, "--known-hosts", directory / hosts)

    def assert_refused(why, *files):
        """restic sometimes loses the message of ssh, so one attempt would not show that the user always gets it."""
        for _ in range(20):
            assert why in fails(swarm, "m1", "backup", "enable", *flags(*files))

    with sftp_server(swarm, directory):
        assert_refused("Host key verification failed", "user", "other_hosts")
        assert_refused("Permission denied", "host", "known_hosts")
        db = round_trip(swarm, "sftp", *flags("user", "known_hosts"))
    assert "Connection refused" in fails(swarm, "m1", "backup", "run", "sftp")
    snapshot = db.slot()["Backup"]["Snapshot"]
    assert repository.restic("dump", "--no-lock", snapshot, "/volumes/sftp_data/_data/value") == b"saved"


def test_rest_by_name_with_a_private_root(swarm, directory):
    cert, key, hosts = directory / "cert.pem", directory / "key.pem", directory / "hosts"
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                    "-subj", "/CN=store", "-addext", "subjectAltName=DNS:store.test", "-keyout", key, "-out", cert],
                   check=True, capture_output=True)
    hosts.write_text(f"{HUB} store.test\n")
    for node in swarm.nodes:
        swarm.inside(node, "mount", "--bind", str(hosts), "/etc/hosts")
    with RestRepository(swarm, directory, "store.test", (cert, key)) as repository:
        error = fails(swarm, "m1", "backup", "enable", *repository.flags)
        assert "unknown authority" in error and SECRET not in error
        round_trip(swarm, "rest", *repository.flags, "--cacert", cert)
        with repository.holding("w1", "POST /data/") as arrived:
            ok(swarm, "m1", "backup", "run", "--detach", "rest")
            arrived()
            restic, = restics(swarm, "w1")
            shown = Path(f"/proc/{restic}/cmdline").read_text() + Path(f"/proc/{restic}/environ").read_text()
            assert "--key-hint=" in shown and SECRET not in shown and PASSWORD not in shown
