"""The reference pages and man pages agree with the code. main/reference/README.md says how they are generated."""

import json
import re
import shutil
import subprocess

import pytest
from enginelib import BUILD, TOP
from referencelib import DOCS, needs_yaml, openapi, operations, resolved, routes

GENERATED = BUILD / "reference"
LAYERS = ("base", "model", "scheduler", "net", "runtime", "manager", "agent", "api", "node", "cli", "main")
NOT_LABELS = {"shoal.sock", "shoal.slice", "shoal.localhost", "shoal.bash", "shoal.fish", "shoal.zsh",
              "shoal.namespace", "shoal.kept", "shoal.kept.from", "shoal.expires-with"}
MAN_PAGES = {"shoal.1": "--update-parallelism", "shoald.8": "--data-root", "shoal-oci.8": "--console-socket"}

pytestmark = pytest.mark.skipif(not (GENERATED / "cli.md").exists(), reason="needs a build")


@pytest.mark.parametrize("page", ["api-coverage.md", "cli.md", "daemon.md", "labels.md"])
def test_the_page_is_current(page):
    if (DOCS / page).read_text() != (GENERATED / page).read_text():
        pytest.fail(f"docs/reference/{page} is stale; regenerate it with: ./deploy/build --target reference")


def test_the_example_configuration_is_valid(tmp_path):
    (tmp_path / "daemon.json").write_text(re.search(r"^\{$.*?^\}$", (DOCS / "daemon.md").read_text(), re.M | re.S)[0])
    subprocess.run([BUILD / "bin/shoald", "--validate", "--config-file", tmp_path / "daemon.json"], check=True)


def labels_in(sources):
    """Returns the "shoal." names in string literals, including those that are built as MACRO ".suffix"."""
    string = r'"(?:\\.|[^"\\\n])*"'
    code = "\n".join(re.sub(rf"({string}|'(?:\\.|[^'\\])')|/\*.*?\*/", lambda m: m[1] or "", text, flags=re.S)
                     for text in sources if "shoal." in text or "_LABEL" in text).replace("\\\n", " ")
    name = r"\.[a-z][\w-]*(?:\.[a-z][\w-]*)*"
    found = {label for text in re.findall(string, code) for label in re.findall(rf"(?<![\w.])shoal{name}", text)}
    macros = dict(re.findall(rf'#define (\w+) +"(shoal{name})"', code))
    for macro, base, suffix in re.findall(rf'#define (\w+) +(\w+) +"({name})"', code) * 2:  # in either order
        if base in macros:
            macros[macro] = macros[base] + suffix
    found |= {macros[base] + suffix for base, suffix in re.findall(rf'\b([A-Z_]+)\s+"({name})', code) if base in macros}
    return found - NOT_LABELS


def test_labels_are_found_in_sources():
    assert labels_in(['#define A_LABEL "shoal.a" /* "shoal.comment" */\n#define B A_LABEL ".b"\n',
                      'get(A_LABEL, B ".c-d"); say("see shoal.e. Or /run/shoal/shoal.sock");']) == {
        "shoal.a", "shoal.a.b", "shoal.a.b.c-d", "shoal.e"}


def test_labels_are_spelled_only_in_their_table():
    assert not labels_in(path.read_text() for layer in LAYERS for path in (TOP / layer).rglob("*.[ch]"))


def test_the_table_has_exactly_the_labels_that_the_sources_use():
    table = (TOP / "model/value/labels.def").read_text()
    code = " ".join(path.read_text() for layer in LAYERS for path in (TOP / layer).rglob("*.[ch]"))
    rows = set(re.findall(r"^LABEL_ROW\((\w+)", table, re.M))
    prefixes = {"AUTOSCALE_LABEL", "HTTP_LABEL", "HTTP_HEADER_PREFIX"}
    assert set(re.findall(r"^#define (\w+)", table, re.M)) - rows == prefixes, "add a row for each name"
    assert not rows - set(re.findall(r"\w+_LABEL\b", code)), "remove these labels from model/value/labels.def"
    assert len(re.findall(r"^\| `shoal\.\S+` \|", (GENERATED / "labels.md").read_text(), re.M)) == len(rows)


@needs_yaml
def test_openapi_has_exactly_the_extension_routes_and_those_of_services_and_tasks():
    page = GENERATED / "api-coverage.md"
    dockers = [row for row in routes(page, "Docker's routes") if row[1].startswith(("/services", "/tasks"))]
    assert {(method, path, name) for name, (method, path, _) in operations().items()} == {
        row[:3] for row in routes(page, "Shoal's routes") + dockers}
    documented = [row for row in routes(page, "Docker's routes") if row[1] != "/grpc"]  # dockerd has it too
    assert len(documented) == 108, "Engine API 1.55 has 108; mark an extension in api/routes.c"


@needs_yaml
def test_openapi_references_and_path_parameters_are_defined():
    references = set(re.findall(r'"\$ref": "([^"]*)"', json.dumps(openapi())))
    assert references == {f"#/components/{kind}/{name}" for kind, all_ in openapi()["components"].items()
                          for name in all_ if kind != "securitySchemes"}
    for _, path, operation in operations().values():
        parameters = map(resolved, operation.get("parameters", []))
        assert [p["name"] for p in parameters if p["in"] == "path"] == re.findall(r"\{(\w+)\}", path)


@needs_yaml
def test_no_object_of_the_openapi_file_generates_an_empty_type():
    def check(node):
        assert node.get("type") != "object" or {"properties", "additionalProperties"} & set(node), node
        return node

    json.loads(json.dumps(openapi()), object_hook=check)


def assert_same_shape(schema, shape, where):
    """`shape` describes a field table; see field_shape() in main/reference/page_api.c."""
    schema = resolved(schema)
    if isinstance(shape, dict):
        assert schema["type"] == "object", where
        if "properties" in schema:  # Docker's own objects are not described.
            assert set(schema["properties"]) == set(shape), where
            for name, member in schema["properties"].items():
                assert_same_shape(member, shape[name], f"{where}.{name}")
    elif isinstance(shape, list):
        assert schema["type"] == "array", where
        assert_same_shape(schema["items"], shape[0], f"{where}[]")
    elif "|" in shape:
        assert schema["enum"] == shape.split("|"), where
    elif shape != "other":
        assert shape == ("date-time" if schema.get("format") == "date-time" else schema["type"]), where


@needs_yaml
def test_openapi_schemas_match_the_field_tables():
    for name, shape in json.loads((GENERATED / "api-shapes.json").read_text()).items():
        assert_same_shape(openapi()["components"]["schemas"][name], shape, name)


def test_every_dependency_has_its_licence_listed():
    libraries = re.findall(r"IMPORTED_TARGET (?:lib)?([a-z]+)", (TOP / "cmake/dependencies.cmake").read_text())
    rows = "".join(re.findall(r"^\|.*", (DOCS / "licences.md").read_text().lower(), re.M))
    assert len(libraries) > 10
    assert [name for name in libraries if name not in ("cmocka", "archive") and name not in rows] == []


@pytest.mark.skipif(not shutil.which("groff"), reason="needs groff-base")
@pytest.mark.parametrize("page", MAN_PAGES)
def test_groff_formats_the_man_page_without_warnings(page):
    done = subprocess.run(["groff", "-man", "-ww", "-Tutf8", "-P-cbou", GENERATED / page], capture_output=True,
                          text=True, timeout=60, check=True)
    assert done.stderr == ""
    assert MAN_PAGES[page] in done.stdout and "SEE ALSO" in done.stdout and "`" not in done.stdout
