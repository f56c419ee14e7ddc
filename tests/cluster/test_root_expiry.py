"""The problem that announces the expiry of the swarm's root certificate."""

import pytest
from calib import CA_EXTENSIONS, Root, configure, openssl, rotate, wait_rotated
from waiting import wait_for

pytestmark = [pytest.mark.slow, pytest.mark.swarm(1, 0), pytest.mark.timers("usage=250ms")]


def aged_certificate(root):
    """Returns a root certificate that has been valid since 2000 and expires in 400 days."""
    (root.dir / "index").touch()
    (root.dir / "csr").write_text(openssl("req", "-new", "-key", root.key_file, "-subj", "/CN=Aged"))
    config = root.dir / "ca.cnf"
    config.write_text(f"[aged]\ndatabase={root.dir}/index\nserial={root.dir}/serial\npolicy=policy\n"
                      "[policy]\ncommonName=supplied\n[ext]\n" + "\n".join(CA_EXTENSIONS))
    return openssl("ca", "-batch", "-notext", "-selfsign", "-rand_serial", "-config", config, "-name", "aged",
                   "-extensions", "ext", "-md", "sha256", "-outdir", root.dir, "-keyfile", root.key_file,
                   "-in", root.dir / "csr", "-startdate", "20000101000000Z", "-days", 400)


def test_an_aged_root_is_a_warning_until_it_is_rotated(swarm):
    def listed():
        return [p for p in swarm.get("m1", "/problems")["Problems"] if p["Code"] == "root-expiring"]

    root = Root(swarm.base)
    configure(swarm, "m1", SigningCACert=aged_certificate(root), SigningCAKey=root.key)
    wait_rotated(swarm, "m1")
    problem, = wait_for("the problem", listed)
    assert problem["Severity"] == "warning" and "expires at" in problem["Message"]
    rotate(swarm, "m1")
    wait_for("the problem is gone", lambda: not listed(), 60)
