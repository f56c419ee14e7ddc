"""`shoal` against a daemon with TLS: tokens, the audit log, streams, stacks under a deploy token, and the keys."""

import contextlib
import json
import os
import re
import stat
import subprocess
import types

import accesslib
import needs
import pytest
from clilib import SHOAL, Shoal, Terminal
from enginelib import IMAGE
from waiting import wait_for

pytestmark = needs.ENGINE + needs.SHOAL + [pytest.mark.slow]
DATA = bytes(range(251)) * 20_000
STACK = f"""
services:
  web:
    image: {IMAGE}
    command: [sh, -c, "cat /run/secrets/key /page; exec sleep 1000"]
    stop_grace_period: 0s
    secrets: [key]
    configs: [page]
    deploy: {{update_config: {{monitor: 10ms}}, rollback_config: {{monitor: 10ms}}}}
  idle:
    image: {IMAGE}
    deploy: {{replicas: 0, update_config: {{monitor: 10ms}}}}
secrets:
  key: {{file: key, labels: {{shoal.rotate: "true"}}}}
configs:
  page: {{file: page, labels: {{shoal.rotate: "true"}}}}
"""


@pytest.fixture(scope="module")
def daemon(tmp_path_factory):
    with accesslib.tls_daemon(tmp_path_factory.mktemp("cli")) as d:
        yield d


@pytest.fixture(scope="module")
def shoal(daemon):
    return Shoal(types.SimpleNamespace(socket=daemon.sock))


@pytest.fixture(scope="module")
def admin(daemon):
    return daemon.remote(daemon.token("admin", "admin"))


def refusal(remote, *argv, **kw):
    done = remote.run(SHOAL, *argv, **kw)
    assert done.returncode == 1, done.stdout
    return done.stderr


@contextlib.contextmanager
def following(remote, *argv):
    with subprocess.Popen([*remote.enter, SHOAL, *argv], env=remote.env(), stdout=subprocess.PIPE,
                          stderr=subprocess.PIPE, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


def test_a_token_is_created_used_and_revoked(daemon, shoal, tmp_path):
    certs = tmp_path / "new" / "certs"
    token = shoal("token", "create", "ci", "--role", "deploy", "--stack", "a", "--stack", "b", "--grant", "exec",
                  "--expires", "90d", "--cert-dir", certs)
    assert re.fullmatch(r"SHLTKN-\S+\n", token)
    assert [stat.S_IMODE(path.stat().st_mode) for path in (certs, certs / "key.pem")] == [0o700, 0o600]
    assert shoal("token", "ca") == (certs / "ca.pem").read_text()
    assert "ci deploy a,b exec in 3 months" in shoal.lines(
        "token", "ls", "--format", "{{.Name}} {{.Role}} {{.Stacks}} {{.Grants}} {{.Expires}}")
    assert shoal("token", "inspect", "-f", "{{.Spec.Role}}", "ci") == "deploy\n"
    bearer, holder = daemon.remote(), daemon.remote(cert_dir=certs)
    bearer.shoal("service", "ls", env={"SHOAL_TOKEN": token})
    holder.shoal("node", "ls")
    assert "needs the role" in refusal(holder, "ps")
    assert "only an admin" in refusal(holder, "swarm", "join-token", "worker")
    assert shoal("token", "rm", "ci") == "ci\n"
    for remote, env in (bearer, {"SHOAL_TOKEN": token}), (holder, {}), (bearer, {}):
        assert "Set SHOAL_TOKEN to a valid token" in refusal(remote, "service", "ls", env=env)
    assert "HTTPS server.\nAdd --tlsverify" in refusal(bearer, "ps", env={"DOCKER_TLS_VERIFY": ""})


def test_a_stream_that_ends_with_its_token_gives_that_reason(daemon, shoal):
    with following(daemon.remote(daemon.token("brief", "admin")), "events", "--since", "1h") as process:
        shoal("volume", "create", "announced")
        assert process.stdout.readline()
        shoal("token", "update", "brief", "--expires", "1s")
        errors = process.communicate(timeout=60)[1]
    assert process.returncode == 1 and "has expired or was revoked" in errors and "daemon's log" not in errors


def test_a_failure_leaves_no_token_and_no_file(shoal, tmp_path):
    create = ["token", "create", "lost", "--role", "read"]
    for name in "ca.pem", "cert.pem", "key.pem":
        (tmp_path / name).write_text("mine")
        assert f"{name}: it exists" in shoal(*create, "--cert-dir", tmp_path, code=1)
        assert [(path.name, path.read_text()) for path in tmp_path.iterdir()] == [(name, "mine")]
        (tmp_path / name).unlink()
    shoal(*create, "--grant", "unheard-of", "--cert-dir", tmp_path, code=1)
    shoal("token", "cert", "lost", tmp_path, code=1)
    for lifetime in "0", "-1h", "90", "d", "99999999d":
        assert "--expires" in shoal(*create, "--expires", lifetime, code=1)
    assert "needs a role" in shoal(*create[:3], code=1)
    with open("/dev/full", "w") as full:
        done = subprocess.run([SHOAL, "-H", shoal.host, *create, "--cert-dir", tmp_path], stdout=full,
                              stderr=subprocess.PIPE, text=True, timeout=60, check=False)
    assert done.returncode == 1 and "token lost was removed again" in done.stderr
    done = subprocess.run(["sh", "-c", '"$@" >&-', "sh", SHOAL, "-H", shoal.host, *create], stderr=subprocess.PIPE,
                          text=True, timeout=60, check=False)
    assert done.returncode == 1 and "standard output is closed" in done.stderr
    assert "lost" not in shoal("token", "ls") and not os.listdir(tmp_path)


def test_no_cache_may_store_a_response_over_tls(daemon, admin):
    for path, status in ("/info", 200), ("/services/none", 404), (f"/images/{IMAGE}/get", 200):
        response = admin.request("GET", path)
        assert (response.status, response.headers.get_all("Cache-Control")) == (status, ["no-store"]), path
    assert daemon.remote().request("GET", "/info").headers["Cache-Control"] == "no-store"
    assert "Cache-Control" not in daemon.local("GET", "/info").headers


def test_streams_work_through_tls(admin, tmp_path):
    run = ["run", "--network", "none"]
    assert admin.shoal(*run, "-i", "--rm", "--log-driver", "none", IMAGE, "cat", input=DATA, text=False) == DATA
    admin.shoal(*run, "-di", "--name", "one", IMAGE, "cat")
    assert int(admin.shoal("exec", "-i", "one", "sh", "-c", "tee /tmp/f | wc -c", input=DATA, text=False)) == len(DATA)
    assert admin.shoal("exec", "-i", "one", "head", "-c", "9", input=DATA, text=False) == DATA[:9]  # input is left over
    admin.shoal("cp", "one:/tmp/f", tmp_path)
    admin.shoal("cp", tmp_path / "f", "one:/tmp/g")
    assert DATA in admin.shoal("cp", "one:/tmp/g", "-", text=False)
    assert "Could not find" in refusal(admin, "cp", "one:/none", "-")
    with following(admin, "logs", "-f", "one") as logs:
        admin.shoal("exec", "one", "sh", "-c", "echo line >/proc/1/fd/1")
        assert logs.stdout.readline() == "line\n"
        admin.shoal("rm", "-f", "one")
        assert logs.wait(30) == 0
    admin.shoal(*run, "--name", "one", IMAGE, "echo", "again")
    assert admin.shoal("start", "-a", "one") == "again"
    admin.shoal("rm", "one")
    admin.shoal(*run, "-di", "--rm", IMAGE, "sh", "-c", "read line; echo got $line; exit 3")
    done = admin.run(SHOAL, "attach", admin.shoal("ps", "-lq"), input="this\n")
    assert (done.returncode, done.stdout) == (3, "got this\n")
    assert "Loaded image" in admin.shoal("load", input=admin.shoal("save", IMAGE, text=False), text=False).decode()


def test_a_build_and_a_backup_work_through_tls(admin, tmp_path):
    (tmp_path / "Dockerfile").write_text(f"FROM {IMAGE} AS base\nFROM scratch\nCOPY data /\n")
    (tmp_path / "data").write_bytes(DATA)
    admin.shoal("build", "-o", tmp_path / "out", tmp_path)
    assert (tmp_path / "out/data").read_bytes() == DATA
    admin.shoal("swarm", "backup", "--key-file", tmp_path / "key", tmp_path / "backup")


def test_a_stream_ends_with_its_token(daemon, shoal):
    with following(daemon.remote(daemon.token("watcher", "read")), "watch", "--from", "0") as watch:
        assert json.loads(watch.stdout.readline())
        shoal("token", "rm", "watcher")
        assert watch.wait(30) == 1


def test_an_upload_with_a_refused_token_gets_the_reason(daemon):
    assert "needs the role" in refusal(daemon.remote(daemon.token("reader", "read")), "load", input="x" * len(DATA))
    assert "authentication required" in refusal(daemon.remote(), "load", input="x" * len(DATA))


def test_a_deploy_token_runs_a_stack_with_rotating_files(daemon, tmp_path):
    ci = daemon.remote(daemon.token("shop", "deploy", ["shop"], ["exec"]))
    (tmp_path / "stack.yml").write_text(STACK)
    files = ["-c", tmp_path / "stack.yml", "--resolve-image", "never", "shop"]

    def content():
        return ci.shoal("task", "exec", "shop_web.1", "cat", "/run/secrets/key", "/page").split()

    for name in "key", "page":
        (tmp_path / name).write_text(f"{name}1\n")
    assert "Service shop_web: create" in ci.shoal("stack", "plan", *files)
    assert "Rotating" not in ci.shoal("stack", "deploy", "--detach=false", *files)
    assert content() == ["key1", "page1"]
    assert "new content" not in (plan := ci.shoal("stack", "plan", *files)) and "shop_web: no changes" in plan

    (tmp_path / "key").write_text("key2\n")
    plan = ci.shoal("stack", "plan", *files)
    assert plan.startswith("Secret shop_key: new content\n") and "Config" not in plan
    assert "shop_web: update (0 created, 1 replaced" in plan and "shop_idle: no changes" in plan
    assert content() == ["key1", "page1"]
    (tmp_path / "page").write_text("page2\n")
    assert json.loads(ci.shoal("stack", "plan", "--format", "json", *files))["RotatedConfigs"] == ["shop_page"]
    said = ci.shoal("stack", "deploy", "--detach=false", *files)
    assert "Rotating secret shop_key\nRotating config shop_page\n" in said
    assert content() == ["key2", "page2"]
    ci.shoal("service", "rollback", "shop_web")
    assert content() == ["key2", "page1"]

    assert "shop_web.1" in ci.shoal("stack", "ps", "shop") and "key2" in ci.shoal("service", "logs", "shop_web")
    assert "shop" in ci.shoal("stack", "ls") and "shop_web" in ci.shoal("stack", "services", "shop")
    assert "shop_default" in ci.shoal("service", "inspect", "--pretty", "shop_web")
    assert ci.shoal("inspect", "-f", "{{.Spec.Name}}", "shop_web") == "shop_web"
    assert "1 created" in ci.shoal("service", "plan", "--replicas", "2", "shop_web")
    ci.shoal("service", "scale", "shop_web=0")
    assert "bind=" in refusal(ci, "service", "update", "--mount-add", f"type=bind,src={tmp_path},dst=/h", "shop_web")
    ci.shoal("stack", "rm", "--detach=false", "shop")
    assert [ci.shoal(kind, "ls", "-q") for kind in ("service", "secret", "config")] == [""] * 3


def test_a_stack_migrates_through_tls(admin, tmp_path):
    with accesslib.tls_daemon(tmp_path, swarm=False) as old:
        old.docker("swarm", "init", "--advertise-addr", "127.0.0.1", "--data-path-port", "4791")
        (tmp_path / "key").write_text("carried\n")
        old.docker("secret", "create", "moved_key", str(tmp_path / "key"))
        old.docker("service", "create", "--name", "moved_db", "--label", "com.docker.stack.namespace=moved", "-q",
                   "--no-resolve-image", "--update-monitor", "10ms", "--stop-signal", "SIGKILL", "--secret",
                   "moved_key", "--mount", "src=moved_data,dst=/data", IMAGE, "sleep", "1000")
        old.docker("exec", old.docker("ps", "-q").strip(), "sh", "-c", "echo copied >/data/file")
        admin.shoal("rmi", "-f", IMAGE)
        assert admin.shoal("migrate", "--monitor=0s", "--from", old.sock, "moved", timeout=200).endswith("Moved moved")
    assert admin.shoal("task", "exec", "moved_db.1", "cat", "/run/secrets/moved_key", "/data/file") == "carried\ncopied"
    admin.shoal("stack", "rm", "--detach=false", "moved")
    admin.shoal("secret", "rm", "moved_key")


def test_audit(daemon, shoal):
    ci = daemon.remote(daemon.token("audited", "deploy", ["x"]))
    ci.shoal("config", "create", "-l", "com.docker.stack.namespace=x", "x_1", "-", input="data")
    refusal(ci, "rm", "a\x1b[2J" + "b" * 50)
    mine = ["audit", "-f", "caller=audited"]
    wait_for("both records", lambda: len(shoal.lines(*mine)) == 3)
    head, created, refused = (re.split(r"  +", line.strip()) for line in shoal.lines(*mine))
    assert head == ["TIME", "CALLER", "FROM", "OPERATION", "OBJECT", "RESULT", "DETAIL"]
    assert [created[1], *created[3:]] == ["token audited", "ConfigCreate", "x_1", "ok",
                                          "+label=com.docker.stack.namespace=x"]
    assert refused[5] == "refused (403)" and refused[4].endswith("…")
    for flags in ["--no-trunc"], ["--format", "{{.Object}}"], ["--format", "json"]:
        assert "b" * 50 in (text := shoal(*mine, *flags)) and "\x1b" not in text
    assert shoal(*mine, "--tail", "1", "--since", "1h", "--format", "{{.Result}} {{.Status}}") == "refused 403\n"
    assert shoal(*mine, "--until", "1h", "--format", "{{.ID}}") == ""
    assert "--since" in shoal("audit", "--since", "soon", code=1)


def test_autolock(daemon, shoal):
    assert "no unlock key is set" in shoal("swarm", "unlock-key", code=1)
    assert "autolock is not turned on" in shoal("swarm", "unlock-key", "--rotate", code=1)
    (old,) = re.findall(r"SWMKEY-1-\S+", shoal("swarm", "update", "--autolock"))
    assert shoal("swarm", "update", "--task-history-limit", "4") == "Swarm updated.\n"
    assert "  Autolock Managers: true" in shoal.lines("info")
    assert "not locked" in shoal("swarm", "unlock", code=1)
    key = shoal("swarm", "unlock-key", "--rotate", "-q").strip()
    daemon.stop()
    daemon.start()
    assert " Swarm: locked" in shoal.lines("info")
    assert "holds no key" in shoal("swarm", "unlock", code=1)
    assert "SHOAL_TOKEN" not in shoal("swarm", "unlock", stdin=old, code=1)
    terminal = Terminal(shoal, "swarm", "unlock")
    terminal.until("Enter unlock key: ")
    terminal.type(f" {key}\n".encode())
    terminal.until("\n")
    assert terminal.end() == 0 and key not in terminal.text
    wait_for("the manager", lambda: shoal("swarm", "update", "--autolock=false"), passing=(AssertionError,))
    assert "  Autolock Managers: false" in shoal.lines("info")
    daemon.await_swarm_certificate()


def test_the_root_is_rotated(shoal, tmp_path):
    before = shoal("swarm", "ca")
    said = shoal("swarm", "ca", "--rotate", "--cert-expiry", "48h")
    assert said.endswith("  rotated CA certificates:  1/1 nodes\n" + shoal("swarm", "ca")) and before not in said
    assert shoal("node", "ls", "--format", "{{.TLSStatus}}") == "Ready\n"
    assert "   Expiry Duration: 2 days\n   Force Rotate: 1\n" in shoal("info")
    cert, key = tmp_path / "cert", tmp_path / "key"
    subprocess.run(["openssl", "req", "-x509", "-newkey", *accesslib.KEYS["ec"], "-nodes", "-days", "800", "-subj",
                    "/CN=mine", "-keyout", key, "-out", cert], check=True, capture_output=True)
    assert "requires the `--rotate` flag" in shoal("swarm", "ca", "--ca-cert", cert, code=1)
    assert "PEM format" in shoal("swarm", "ca", "--rotate", "--ca-cert", "/dev/null", code=1)
    assert shoal("swarm", "ca", "--rotate", "-q", "--ca-cert", cert, "--ca-key", key) == ""
    assert shoal("swarm", "ca") == cert.read_text()

    assert "needs a protocol and a URL" in shoal("swarm", "update", "--external-ca", "protocol=cfssl", code=1)
    shoal("swarm", "update", "--external-ca", "protocol=CFSSL,url=https://127.0.0.1:1/sign,profile=p")
    assert "   External CAs:\n     cfssl: https://127.0.0.1:1/sign\n" in shoal("info")
    shoal("swarm", "update", "--external-ca", "")
    assert "External CAs" not in shoal("info")


def test_a_new_swarm_prints_its_unlock_key(tmp_path):
    with accesslib.tls_daemon(tmp_path, swarm=False, image=False) as d:
        shoal = Shoal(types.SimpleNamespace(socket=d.sock))
        address, files = ["--advertise-addr", "127.0.0.1"], ["--key-file", tmp_path / "key", tmp_path / "backup"]

        def prints_key(*argv):
            return re.findall(r"SWMKEY-1-\S+", shoal("swarm", *argv)) == shoal.lines("swarm", "unlock-key", "-q")

        assert prints_key("init", "--autolock", *address)
        assert prints_key("init", "--force-new-cluster", *address)
        assert not prints_key("recover", "--dry-run")
        assert prints_key("recover")
        shoal("swarm", "backup", *files)
        shoal("swarm", "leave", "--force")
        assert prints_key("restore", *address, *files)
