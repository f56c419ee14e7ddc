"""Every file that a flag names, and every secret that Shoal interprets, means the same however it was saved."""

import base64
import json
import subprocess

import needs
import pytest
import scopelib
from enginelib import IMAGE
from fakedaemon import ANSWERS, SHOAL, TOKEN, daemon  # noqa: F401

pytestmark = needs.ENGINE
FORMS = {
    "plain": lambda text: text.encode(),
    "no final newline": lambda text: text.rstrip("\n").encode(),
    "blank lines": lambda text: (text + "\n\n").encode(),
    "CRLF": lambda text: text.replace("\n", "\r\n").encode(),
    "byte order mark": lambda text: text.encode("utf-8-sig"),
    "UTF-16LE": lambda text: ("\ufeff" + text.replace("\n", "\r\n")).encode("utf-16-le"),
    "UTF-16BE": lambda text: ("\ufeff" + text).encode("utf-16-be"),
    "trailing space": lambda text: text.replace("\n", " \n").encode(),
}
PEM = "-----BEGIN CERTIFICATE-----\nQUJD\n-----END CERTIFICATE-----\n"
RULE = "oidc set r --issuer https://issuer.test --role read"
BACKUP = "backup enable --repository /r --password-file FILE"
# The command, its file or else its standard input, a part of the request, and whether spaces at a line's end count.
FLAGS = [
    ("webhook set --key-file FILE", "kéy\n", '"Key": "k\\u00e9y"', False),
    ("webhook set", "https://hook.test/a\n", '"URL": "https://hook.test/a"', False),
    (f"{RULE} --client-id c --client-secret-file FILE", "s3cret\n", '"s3cret"', False),
    (f"{RULE} --client-id c --client-secret-file -", "s3cret\n", '"s3cret"', False),
    (f"{RULE} --issuer-ca FILE", PEM, '"-----BEGIN CERTIFICATE-----\\nQUJD\\n-----END', True),
    ("proxy enable --acme-eab-kid k --acme-eab-key-file FILE", "a2V5\n", '"EABKey": "a2V5"', False),
    ("proxy enable --acme-ca FILE", PEM, '"-----BEGIN CERTIFICATE-----\\nQUJD\\n-----END', True),
    ("swarm join --token-stdin 192.0.2.1:2377", TOKEN + "\n", f'"{TOKEN}"', False),
    ("swarm init --external-ca protocol=cfssl,url=https://ca.test,cacert=FILE", PEM, '"-----BEGIN CERTIFICATE', True),
    (f"{BACKUP} --cacert FILE", PEM, '"-----BEGIN CERTIFICATE-----\\nQUJD\\n-----END', True),
    (f"{BACKUP} --ssh-key FILE --known-hosts FILE", "one\ntwo\n", '"one\\ntwo\\n', True),
    ("backup enable --repository /r --env-file FILE", "RESTIC_PASSWORD=#pw\nGOGC='5'\n", '["GOGC=5"]', False),
    ("stack follow s https://git.test/r --var-file FILE", "A=${B:-é}\nC: d\n", '{"A": "\\u00e9", "C": "d"}', False),
    ("create --env-file FILE --label-file FILE web:1", "A=1\nB=2\n", '["A=1", "B=2"]', True),
]


def run_with(server, path, command, content):
    path.write_bytes(content)
    server.seen.clear()
    return subprocess.run([SHOAL, "-H", f"unix://{server.path}", *command.replace("FILE", str(path)).split()],
                          input=b"https://hook.test\n" if "FILE" in command else content,
                          env={"HOME": str(path.parent)}, capture_output=True, timeout=30, check=False)


@pytest.mark.parametrize("command, text, expected, keeps_spaces", FLAGS, ids=[row[0][:40] for row in FLAGS])
def test_a_flags_file_is_read_in_every_form(daemon, tmp_path, monkeypatch,  # noqa: F811
                                            command, text, expected, keeps_spaces):
    monkeypatch.setitem(ANSWERS, "GET /follows", [])
    for form, encode in FORMS.items():
        if form == "trailing space" and keeps_spaces:
            continue
        done = run_with(daemon, tmp_path / "file", command, encode(text))
        sent = " ".join(json.dumps(json.loads(body)) for _, _, body in daemon.seen if body)
        assert expected in sent, (form, done.stderr)
    done = run_with(daemon, tmp_path / "file", command, b"caf\xe9\n")
    assert done.returncode and b":1: this line is not UTF-8" in done.stderr


def test_a_key_of_several_lines_is_refused(daemon, tmp_path):  # noqa: F811
    done = run_with(daemon, tmp_path / "file", "webhook set --key-file FILE", b"one\ntwo\n")
    assert b"file:2: the value must be one line" in done.stderr and not daemon.requests()


@pytest.fixture(scope="module")
def admin(tmp_path_factory):
    with scopelib.manager(tmp_path_factory.mktemp("forms"), image=False) as host:
        yield scopelib.Caller(host, path=host.sock)


def secrets_of(admin, kind, text):
    """Creates a secret for each form, and returns their names."""
    names = [f"{kind}{i}" for i in range(len(FORMS))]
    for name, encode in zip(names, FORMS.values()):
        admin.post("/secrets/create", {"Name": name, "Data": base64.b64encode(encode(text)).decode()})
    return names


@pytest.mark.slow
def test_a_secret_is_read_in_every_form(admin, tmp_path):
    pem = subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                          "-keyout", "-", "-subj", "/CN=a.test", "-addext", "subjectAltName=DNS:a.test"],
                         text=True, capture_output=True, check=True).stdout

    def shoal(*args):
        done = subprocess.run([SHOAL, "-H", f"unix://{admin.path}", *args], text=True, capture_output=True, check=False)
        assert done.returncode == 0, (args, done.stderr)

    for name in secrets_of(admin, "users", f"ann:$2y$05${'a' * 53}\nbob:$2y$05${'b' * 53}\n"):
        admin.post("/services/create", {
            "Name": name, "Mode": {"Replicated": {"Replicas": 0}}, "TaskTemplate": {"ContainerSpec": {"Image": IMAGE}},
            "Labels": {"shoal.http.host": f"{name}.test", "shoal.http.port": "80", "shoal.http.auth": name}})
    zones = secrets_of(admin, "dns", "export secret=a2V5\nprovider=rfc2136\nserver=127.0.0.1\nkey-name=k\n")
    shoal("proxy", "enable", "--constraint=node.hostname==none", "--acme-directory=https://127.0.0.1:9/", "--detach",
          *(f"--certificate={name}" for name in secrets_of(admin, "pem", pem)),
          *(f"--acme-dns={name}.example.com={name}" for name in zones))


@pytest.mark.slow
def test_the_key_of_a_swarms_backup_is_read_in_every_form(admin, tmp_path):
    def shoal(*args, data=None):
        done = subprocess.run([SHOAL, "-H", f"unix://{admin.path}", "swarm", *args], cwd=tmp_path, input=data,
                              capture_output=True, check=False)
        assert done.returncode == 0, (args, done.stderr)

    shoal("backup", "--key-file", "key", "state")
    key = (tmp_path / "key").read_text()
    for encode in FORMS.values():
        (tmp_path / "key").write_bytes(encode(key))
        shoal("restore", "--dry-run", "--key-file", "key", "state")
        shoal("restore", "--dry-run", "state", data=encode(key))


@pytest.mark.slow
def test_a_folded_list_in_a_label_is_one_line(admin):
    labels = {"shoal.http.host": "a.test,\nb.test\n", "shoal.http.port": "80\n", "shoal.http.timeout": "1d",
              "shoal.http.redirect-from": "c.test, d.test\n", "shoal.http.allow": "10.0.0.0/8,\n192.0.2.1\n",
              "shoal.placement.avoid": "x,\ny\n", "shoal.publish.on": "10.0.0.0/8,\n192.0.2.0/24\n",
              "shoal.backup": "0 3\n* * *\n", "shoal.backup.keep": "daily=7,\nweekly=4\n"}
    admin.post("/services/create", {
        "Name": "folded", "Mode": {"Replicated": {"Replicas": 0}}, "Labels": labels,
        "EndpointSpec": {"Ports": [{"TargetPort": 80, "PublishedPort": 8080}]},
        "TaskTemplate": {"ContainerSpec": {"Image": IMAGE, "Mounts": [{"Type": "volume", "Source": "v",
                                                                       "Target": "/v"}]}}})
    stored = admin.get("/services/folded")["Spec"]["Labels"]
    assert {key: stored[key] for key in labels} == {key: " ".join(value.split()) for key, value in labels.items()}
