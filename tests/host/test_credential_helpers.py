"""Credential helpers and cross-repository mounts, with both clients and Debian's docker-registry."""

import json
import os
import re
import signal
import uuid

import buildlib
import pytest
import registrylib
from enginelib import TOP
from registrylib import PASSWORD, USER, Authority, Host, Registry, Tokens, htpasswd, make_image, make_layers
from waiting import wait_for

pytestmark = registrylib.pytestmark + [pytest.mark.slow]
STORE = r"""#!/bin/sh
input=$(cat)
server=$(echo "$input" | sed 's/.*"ServerURL":"\([^"]*\)".*/\1/')
file=$0.$(echo "$server" | tr / _)
case $1 in
store) echo "$input" >"$file"; exit ;;
list) echo "{$(cat "$0".* 2>/dev/null | sed 's/.*"ServerURL":\("[^"]*"\).*/\1:"user"/')}"; exit ;;
esac
[ -e "$file" ] || { echo "credentials not found in native keychain"; exit 1; }
if [ "$1" = get ]; then cat "$file"; else rm "$file"; fi
"""


class RestrictedTokens(Tokens):
    """Never grants access to secret/* together with another repository, so that mounts from there are refused."""

    def token(self, who, scopes):
        scopes = " ".join(scopes).split()
        mount = len({scope.split(":")[1] for scope in scopes}) > 1
        return super().token(who, [scope for scope in scopes if not (mount and ":secret/" in scope)])


@pytest.fixture(scope="module")
def host(tmp_path_factory):
    root = tmp_path_factory.mktemp("helpers")
    host = Host(root)
    try:
        host.tokens = RestrictedTokens(host, Authority(root / "authority"))
        host.basic = Registry(host, root / "basic", 5002, auth=htpasswd(root))
        host.token = Registry(host, root / "token", 5003, auth=host.tokens.auth)
        host.archive = make_image(root, "small:1", "sleep", "600").partition(":")[2]
        host.docker("swarm", "init", "--advertise-addr", "127.0.0.1", "--listen-addr", "127.0.0.1:2377")
        yield host
    finally:
        host.close()


class User:
    """A client with its own config.json, and with `script` as the helper "test"."""

    def __init__(self, host, root, client, config, script=STORE):
        self.host, self.root, self.client = host, root, client
        (root / "docker-credential-test").write_text(script)
        (root / "docker-credential-test").chmod(0o755)
        plugins = buildlib.client_environment(host, client)["DOCKER_CONFIG"] + "/cli-plugins"
        (root / "config.json").write_text(json.dumps({**config, "cliPluginsExtraDirs": [plugins]}))

    def __call__(self, *args, **options):
        env = {"DOCKER_CONFIG": str(self.root), "PATH": f"{self.root}:{os.environ['PATH']}"}
        return buildlib.command(self.host, self.client, *args, env=env, **options)

    def login(self, registry, **options):
        return self("login", "-u", USER, "--password-stdin", registry.name, data=PASSWORD.encode(), **options)

    def stored(self):
        return [json.loads(path.read_text()) for path in self.root.glob("docker-credential-test.*")]


@pytest.mark.parametrize("client, kind, setting", [
    ("shoal", "token", "credHelpers"), ("classic", "basic", "credsStore"),
    pytest.param("shoal", "basic", "credsStore", marks=pytest.mark.slow),
    pytest.param("classic", "token", "credHelpers", marks=pytest.mark.slow),
    pytest.param("buildx", "basic", "credHelpers", marks=pytest.mark.peers),
    pytest.param("buildx", "token", "credsStore", marks=pytest.mark.peers)])
def test_every_command_uses_the_helper(host, tmp_path, client, kind, setting):
    registry = getattr(host, kind)
    config = {"credsStore": "test"} if setting == "credsStore" else {
        "credsStore": "", "credHelpers": {registry.name: "test"}}
    user, name = User(host, tmp_path, client, config), f"{registry.name}/own/{uuid.uuid4().hex}:1"

    def forget():
        host.docker("image", "prune", "-af")
        host.docker("builder", "prune", "-af")

    assert "Login Succeeded" in user.login(registry)
    secret = ("<token>", "for-ever") if kind == "token" else (USER, PASSWORD)
    assert [(entry["Username"], entry["Secret"]) for entry in user.stored()] == [secret]
    assert not any(json.loads((tmp_path / "config.json").read_text())["auths"].values())
    host.docker("load", "-i", host.archive)
    host.docker("tag", "small:1", name)
    user("push", name)
    forget()
    user("pull", name)
    forget()
    user("build", buildlib.write_tree(tmp_path / "context", {"Dockerfile": f"FROM {name}\nCOPY Dockerfile /\n"}))
    forget()
    user("service", "create", "-d", "--name=app", "--stop-grace-period=0s", "--with-registry-auth", name)
    wait_for("the task runs", lambda: host.docker("ps", "-q"), show=lambda: host.docker("service", "ps", "app"))
    host.docker("service", "rm", "app")
    wait_for("the task is gone", lambda: not host.docker("ps", "-aq"))
    user("logout", registry.name)
    assert not user.stored()
    user("pull", name, fails=True)


@pytest.mark.parametrize("script, reason", [
    ("printf 'the keyring is locked\\033[2J\\n'; exit 1", "failed: the keyring is locked\n"),
    ("exit 3", "failed: exit status 3"), ("kill -9 $$", "failed: signal 9"), ("exec yes", "cannot read the output"),
    ("""echo '{"Secret": "hidden"}'; exit 1""", "failed: exit status 1")], ids=range(5))
def test_a_failing_helper_is_reported(host, tmp_path, script, reason):
    user = User(host, tmp_path, "shoal", {"credsStore": "test"}, f"#!/bin/sh\n{script}\n")
    text = user.login(host.basic, fails=True)
    assert reason in text and "Succeeded" not in text
    assert "auths" not in (tmp_path / "config.json").read_text()
    assert reason in user("logout", host.basic.name, fails=True)
    text = user("pull", f"{host.basic.name}/none", fails=True)
    assert "continuing without registry credentials" in text and reason in text


def test_output_that_is_not_json_is_reported_but_not_shown(host, tmp_path):
    user = User(host, tmp_path, "shoal", {"credsStore": "test"}, "#!/bin/sh\necho hidden\n")
    text = user("pull", f"{host.basic.name}/none", fails=True)
    assert "did not print credentials in JSON" in text and "hidden" not in text


def test_an_empty_helper_name_selects_the_file(host, tmp_path):
    user = User(host, tmp_path, "shoal", {"credsStore": "test", "credHelpers": {host.basic.name: ""}})
    assert "stored unencrypted" in user.login(host.basic) and not user.stored()


def test_an_agent_of_the_helper_is_not_awaited(host, tmp_path):
    script = '#!/bin/sh\nsleep 600 2>/dev/null &\necho $! >"$0.pid"\n'
    try:
        User(host, tmp_path, "shoal", {"credsStore": "test"}, script).login(host.basic, timeout=30)
    finally:
        os.kill(int((tmp_path / "docker-credential-test.pid").read_text()), signal.SIGKILL)


def test_a_hanging_helper_is_ended(host, tmp_path):
    seconds = int(re.search(r"LIMIT_CREDENTIAL_HELPER_S +(\d+)", (TOP / "base/limits/pull.h").read_text()).group(1))
    user = User(host, tmp_path, "shoal", {"credsStore": "test"}, "#!/bin/sh\nexec sleep 600\n")
    text = user("pull", f"{host.basic.name}/none", fails=True, timeout=seconds + 60)
    assert f"did not finish within {seconds} seconds" in text and "denied" in text


@pytest.mark.parametrize("source, outcome", [("open", "Mounted from open/app"), ("secret", "Pushed"),
                                             ("deleted", "Pushed")])
def test_a_layer_is_mounted_or_else_uploaded(host, tmp_path, source, outcome):
    user, registry = User(host, tmp_path, "shoal", {"credsStore": "test"}), host.token
    origin, copy = f"{registry.name}/{source}/app:1", f"{registry.name}/copy/{source}:1"
    user.login(registry)
    registry.push(make_layers(host.root, "app:1", [1000 + len(source)]), f"{source}/app:1",
                  f"--dest-creds={USER}:{PASSWORD}")
    user("pull", origin)
    digest = registry.digest(f"{source}/app:1", f"--creds={USER}:{PASSWORD}")
    if source == "deleted":
        for link in registry.root.glob("data/**/deleted/app/_layers/*/*/link"):
            link.unlink()
    host.docker("tag", origin, copy)
    text = user("push", copy)
    assert outcome in text and digest in text
    assert f"from={source}" in registry.log()
    host.forget(origin, copy)
    user("pull", copy)
