"""shoal-compose, the daemon's Compose reader, run directly: its confinement, errors and stored sources."""

import base64
import json
import re
import subprocess
from pathlib import Path

import needs
import pytest
from shoaldlib import BUILD
from waiting import wait_for

pytestmark = needs.SHOALD
READER = BUILD / "bin" / "shoal-compose"
WITHHELD = "__SHOAL_SECRET_WITHHELD__"
WEB = "services:\n  web:\n    image: web\n"


def read_source(source, **options):
    done = subprocess.run([READER, "app"], input=json.dumps(source).encode(), stdout=subprocess.PIPE, check=True,
                          timeout=30, **options)
    return json.loads(done.stdout)


def read(text, files=None, **members):
    return read_source({"Files": {"compose.yaml": text, **(files or {})}, **members})


def container(reading):
    assert reading["Errors"] == []
    return reading["Services"][0]["TaskTemplate"]["ContainerSpec"]


def test_the_reader_is_confined_before_it_reads():
    with subprocess.Popen([READER, "app"], stdin=subprocess.PIPE) as reader:
        proc = Path(f"/proc/{reader.pid}")

        def status(of=proc):
            return {name: value.split() for name, value in re.findall(r"(\w+):(.*)", (of / "status").read_text())}
        inherited = status(Path("/proc/self"))["Seccomp_filters"]
        wait_for("the filter is loaded", lambda: status()["Seccomp_filters"] != inherited)
        now = status()
        assert now["Uid"] == now["Gid"] == ["65534"] * 4 and now["Groups"] == []
        assert now["CapPrm"] == ["0" * 16] and now["NoNewPrivs"] == ["1"]
        assert (proc / "mem").stat().st_uid == 0, "another process of its user could read its memory"
        assert re.search(r"core file size +0 +0", (proc / "limits").read_text())


@pytest.mark.parametrize("use", [
    "    env_file: PATH", "    env_file: [{path: PATH, required: false}]", "    label_file: PATH",
    "    extends: {file: PATH, service: s}", "    security_opt: [seccomp=PATH]", "include: [PATH]",
    "include: [{path: compose.yaml, env_file: PATH}]", "configs: {c: {file: PATH}}", "secrets: {s: {file: PATH}}",
    "    environment: [A, B=$A, C=$HOME]", "configs: {c: {environment: A}}"])
def test_the_result_does_not_depend_on_the_hosts_files_or_environment(tmp_path, use):
    sources = [{"Files": {"compose.yaml": WEB + use.replace("PATH", path)}, **more}
               for path in (str(tmp_path / ".env"), ".env", "~/.env") for more in ({}, {"Directory": str(tmp_path)})]
    without = [read_source(source, env={}, cwd="/") for source in sources]
    assert all(m["File"] == "compose.yaml" and m["Line"] == 4 for r in without for m in r["Errors"] + r["Warnings"])
    (tmp_path / ".env").write_text("A=private\n")
    assert [read_source(s, env={"A": "private", "HOME": str(tmp_path)}, cwd=tmp_path) for s in sources] == without


def test_bind_sources_are_resolved_only_with_the_requests_directory_and_home():
    text = WEB + "    volumes:\n    - ./a:/a\n    - ~/b:/b\n    - {type: bind, source: ../c, target: /c}\n    - /d:/d\n"
    assert [e["Line"] for e in read(text)["Errors"]] == [6]
    assert [(m["Path"], m["State"]) for m in read(text.replace("~", ""))["RelativeMounts"]] == [
        ("a", "missing"), ("../c", "missing")]
    first = read(text, Directory="/srv/app/", Variables={"HOME": "/home/me"})
    assert {m["Source"] for m in container(first)["Mounts"]} == {"/srv/app/a", "/home/me/b", "/srv/c", "/d"}
    assert read_source(first["Source"]) == first


def test_all_errors_have_a_file_a_line_and_a_column():
    reading = read(WEB + "    user: ${U:?}\n    scale: ${N:?}\n    colour: red\ninclude: [a:1/b.yaml]\n",
                   {"./a:1/b.yaml": "services:\n  db: {image: db, pid: host}\n"}, Directory="/srv")
    assert [(e["File"], e["Line"], e["Column"]) for e in reading["Errors"]] == [
        ("compose.yaml", 4, 11), ("compose.yaml", 5, 12), ("compose.yaml", 6, 13), ("./a:1/b.yaml", 2, 24)]
    assert reading["Services"] == [] and reading["Source"] == {"Files": {}}


@pytest.mark.parametrize("message, text, files", [
    ("100000 values", "x-0: &a0 [1]\n" + "".join(f"x-{i + 1}: &a{i + 1} [{f'*a{i},' * 9}]\n" for i in range(20)), {}),
    ("64 levels", "x: " + "[" * 100000, {}),
    ("cycle", "include: [compose.yaml]", {}),
    ("512 files", WEB, {str(i): "" for i in range(512)}),
    ("the same file", WEB, {"./compose.yaml": ""}),
    ("has not stored", WEB + "    environment: [A]", {".env": f"A={WITHHELD}"}),
    ("has not stored", WEB + "configs: {c: {file: c}}", {"c": WITHHELD}),
], ids=range(7))
def test_a_bad_source_is_refused(message, text, files):
    assert message in read(text, files)["Errors"][0]["Message"]


@pytest.mark.parametrize("newline", ["\r\n", *(pytest.param(end, marks=pytest.mark.slow) for end in "\n\r")])
@pytest.mark.parametrize("secrets, files, variables", [
    ("secrets: {s: {file: ../pw}}", {"../pw": "hunter2", "pw": "hunter2"}, {}),
    ("secrets: {s: {environment: PW}}", {".env": "PW=hunter2-old"}, {"PW": "hunter2", "OTHER": "hunter2"}),
    ("secrets: {s: {environment: PW}}", {".env": "# hunter2\nA='hunter2\n'\nexport PW=$A$B\nTAG=1 # hunter2"},
     {"B": "hunter2"}),
    ("secrets: {s: {file: .env}}", {".env": "TAG=1\nPW=hunter2"}, {}),
    ("secrets: {s: {content: '${PW:?}'}}", {}, {"PW": "hunter2"}),
    ("secrets: {s: {content: '${PW:-hunter2}'}}", {}, {}),
    ("secrets: {s: {labels: {a: é😀}, content: hunter2, name: n}}", {}, {}),
    ("# é\u2028secrets:\n  s:\n    content: |\n      hunter2\n\n      hunter2\n    name: n", {}, {}),
    ("secrets:\n  s:\n    content: \"hunter2\n      hunter2\" # note\n    name: n", {}, {}),
    ("x-a: &a !!str hunter2\nx-b: &b {content: *a}\nsecrets: {s: {<<: *b}, t: *b}", {}, {}),
    ("x-a: &a $PW\nsecrets: {s: {content: *a}}", {}, {"PW": "hunter2"}),
    ("    user: ${PW:+u}\n  off: {image: $PW, profiles: [p]}\nsecrets: {s: {environment: PW}}", {}, {"PW": "hunter2"}),
    ("include: [{path: [d/a, d/b]}]", {"d/a": "secrets: {s: {content: hunter2}}", "d/.env": "PW=hunter2",
                                       "d/b": "secrets: {s: {content: $PW}}"}, {}),
], ids=range(13))
def test_a_stored_source_lacks_secret_values_and_gives_the_same_stack(secrets, files, variables, newline):
    text = f"{WEB}    hostname: h${{TAG:-}}\n{secrets}\nconfigs: {{c: {{content: public}}}}\n"
    files = {name: content if name == ".env" and newline == "\r" else content.replace("\n", newline)
             for name, content in files.items()}  # Only YAML has CR for a line end.
    first = read(text.replace("\n", newline), files, Variables=variables)
    assert first["Errors"] == [] and b"hunter2" in base64.b64decode(first["Secrets"][0]["Data"])
    assert "hunter2" not in json.dumps(first["Source"])
    again = read_source(first["Source"])
    assert [(s["Name"], s["Keep"]) for s in again["Secrets"]] == [(s["Name"], True) for s in first["Secrets"]]
    for part in "Services", "Configs", "Source", "Warnings":
        assert again[part] == first[part]
    assert [p["Line"] for p in again["Positions"]] == [p["Line"] for p in first["Positions"]]


@pytest.mark.parametrize("text", ["    environment: [PW]\nsecrets: {s: {environment: PW}}",
                                  "    env_file: .env\nsecrets: {s: {file: .env}}",
                                  "    environment: {PW: &a shared}\nsecrets: {s: {content: *a}}"])
def test_a_value_that_a_service_shows_anyway_is_stored(text):
    first = read(WEB + text, {".env": "PW=$FROM"}, Variables={"FROM": "shared"})
    assert container(read_source(first["Source"]))["Env"] == ["PW=shared"]


def test_a_secret_without_a_value_is_kept_with_a_warning():
    reading = read(WEB + "secrets: {a: {file: a}, b: {environment: B}, c: {content: ''}}")
    assert [s["Keep"] for s in reading["Secrets"]] == [True] * 3 and len(reading["Warnings"]) == 3


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_files_from_windows_give_the_same_stack(encoding):
    files = {"compose.yaml": "secrets: {s: {content: hunter2}}\n" + WEB + "    env_file: e\n", "e": "A=$B\n",
             ".env": "B=é\n"}
    saved = read_source({"BinaryFiles": {name: base64.b64encode(text.replace("\n", "\r\n").encode(encoding)).decode()
                                         for name, text in files.items()}})
    assert container(saved) == container(read_source({"Files": files})) == container(read_source(saved["Source"]))
    assert "hunter2" not in saved["Source"]["Files"]["compose.yaml"]
