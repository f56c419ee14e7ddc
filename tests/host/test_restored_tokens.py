"""The tokens and OIDC rules that a restore brings back are refused until an admin confirms them."""

import subprocess

import accesslib
import needs
from enginelib import BUILD

pytestmark = needs.ENGINE
RULE = {"Issuer": "https://127.0.0.1:9", "Audience": "swarm", "Claims": ["sub=job"], "Role": "read"}


def test_a_restore_does_not_revive_a_revoked_token(tmp_path):
    def shoal(*args):
        return subprocess.run([BUILD / "bin" / "shoal", "-H", f"unix://{daemon.sock}", *args], check=True, text=True,
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, timeout=120).stdout

    def restore():
        shoal("swarm", "leave", "--force")
        printed = shoal("swarm", "restore", "--advertise-addr", "127.0.0.1", *files)
        daemon.await_swarm_certificate()
        return printed

    def statuses(*clients):
        return [client.request("GET", "/services").status for client in clients]

    def is_reported():
        return "tokens-unconfirmed" in daemon.local("GET", "/problems").body.decode()

    files = "--key-file", tmp_path / "key", tmp_path / "backup"
    with accesslib.tls_daemon(tmp_path, image=False) as daemon:
        secret = daemon.token("leaked", "admin")
        leaked, ci = daemon.remote(secret), daemon.remote(daemon.token("ci", "deploy", ["shop"]))
        certificate = daemon.remote(cert_dir=daemon.cert_dir("ci"))
        assert daemon.local("PUT", "/oidc/rules/jobs", RULE).status == 200
        assert shoal("token", "confirm") == "Nothing needed confirmation.\n"
        shoal("swarm", "backup", *files)
        shoal("token", "rm", "leaked")

        assert "`shoal token confirm`" in restore()
        assert statuses(leaked, ci, certificate) == [403] * 3 and is_reported()
        assert "`shoal token confirm`" in certificate.run("docker", "service", "ls").stderr
        assert leaked.request("POST", "/tokens/confirm").status == 403
        wrong = daemon.remote(secret[:-1] + ("a" if secret[-1] != "a" else "b"))
        fresh = daemon.remote(daemon.token("fresh", "admin"))
        assert statuses(wrong, fresh) == [401, 200]

        shoal("token", "rm", "leaked")
        assert fresh.shoal("token", "confirm") == "Confirmed token ci\nConfirmed OIDC rule jobs"
        assert statuses(leaked, ci, certificate) == [401, 200, 200] and not is_reported()
        assert "TokenConfirm" in shoal("audit")

        files = *files[:2], tmp_path / "later"
        shoal("swarm", "backup", *files)
        restore()
        assert statuses(ci, fresh) == [403, 403]
