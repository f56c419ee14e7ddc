"""Unusual configurations, manifests and platforms: shoald must run what dockerd 26.1 runs, with the same result."""

import contextlib
import gzip
import json
import types

import apilib
import differentiallib
import needs
import pytest
from differentiallib import Refused, base_layer, digest, directory, image_archive, image_config, member, symlink, tar
from fakeregistry import CONFIG, INDEX, LAYER, MANIFEST, FakeRegistry
from registrylib import listen_in
from waiting import wait_for

pytestmark = needs.ENGINE + [pytest.mark.peers]
X = "127.0.0.1:5000/x"
DOCKER_MANIFEST = "application/vnd.docker.distribution.manifest.v2+json"
DOCKER_LIST = "application/vnd.docker.distribution.manifest.list.v2+json"
ACCOUNTS = tar(
    member("etc/passwd", b"root:x:0:0::/root:/bin/sh\n# a comment\n\napp:x:1000:1001::/home/app:/bin/sh\n"
           b"second:x:1000:1002::/second:/bin/sh\n  padded:x:1004:1004::/padded:/bin/sh \n"
           b"dos:x:1006:1006::/dos\r\n123:x:1007:1007::/digits:/bin/sh\n"),
    member("etc/group", b"root:x:0:\nwheel:x:10:root,app\napp:x:1001:\nstaff:x:50:app,padded\r\n"),
    directory("data", uid=1000, mode=0o751), member("data/file", b"kept"), symlink("link", "data"), member("plain"))
REPORT = ("busybox grep -E '^(Uid|Gid|Groups):' /proc/self/status; pwd; "
          "busybox tr '\\0' '\\n' </proc/$$/environ | busybox grep -v ^HOSTNAME= | busybox sort; "
          "busybox awk '$5 != \"/\" && $5 !~ \"^/(proc|sys|dev|etc)\" {print $5}' /proc/self/mountinfo | busybox sort; "
          "stat -c '%n %a %u' . /data /data/file").replace("busybox", "/bin/busybox").replace("stat ", "/bin/stat ")


@pytest.fixture(scope="module")
def engines(daemon, tmp_path_factory):
    with differentiallib.engines(daemon, tmp_path_factory.mktemp("peer")) as both:
        yield both


def assert_same(ours, theirs):
    assert not isinstance(theirs, Refused), f"dockerd refuses this case: {theirs}"
    assert ours == theirs


# Configurations

SETTINGS = {
    **{f"user {user!r}": {"User": user} for user in (
        "", "root", "0", "0:0", "app", "1000", "app:staff", "app:50", "1000:staff", "4242", "4242:4343",
        "app:", ":staff", ":", "padded", "dos", "123", "01000")},
    "a variable twice": {"Env": ["A=first", "PATH=/nowhere", "A=last", "PATH=/bin"]},
    "variables without values": {"Env": ["A", "B=", "C=1", "C", "", "D==x=", "E=line\nbreak"]},
    "an empty HOME": {"Env": ["HOME="], "User": "app"},
    "null variables": {"Env": [None, "A=1"]},
    "null members": dict.fromkeys(("User", "ExposedPorts", "Env", "Entrypoint", "Cmd", "Volumes", "WorkingDir",
                                   "Labels", "StopSignal", "Healthcheck", "Shell", "OnBuild", "StopTimeout")),
    "members in another case": {"user": "app", "WORKINGDIR": "/data"},
    "members of old versions": {"Memory": 0, "CpuShares": 0, "PortSpecs": None, "MacAddress": "", "Cpuset": "",
                                "NetworkDisabled": False, "Hostname": "built", "Tty": True, "OpenStdin": True},
    **{f"directory {path}": {"WorkingDir": path, "User": "1000"} for path in (
        "/data/", "//new//deep/", "/link", "/new/../other", "/link/below")},
    **{f"volumes {paths}": {"Volumes": dict.fromkeys(paths, {})} for paths in (
        ["/data"], ["/data/", "/data"], ["data"], ["./data"], ["[/data]"], ["/link"], ["/new/../data"], ["/data/."],
        ["/data", "/data/inner"], ["/a:b"], ["/with space"], ["../data"])},
    "a null volume": {"Volumes": {"/data": None}},
    "ports": {"ExposedPorts": dict.fromkeys(("80", "53/udp", "9/sctp", "81/TCP", "7000-7002/tcp", "0/tcp"), {})},
    "ports that are none": {"ExposedPorts": dict.fromkeys(("http", "", "99999/tcp", "80/other", "$PORT/tcp"), {})},
    "labels": {"Labels": {"": "empty", "null": None, "a b": "\u00e9\n"}},
    **{f"stop signal {signal}": {"StopSignal": signal} for signal in ("0", "NOSUCH", "SIGRTMIN+3", "999")},
    **{f"health check {check}": {"Healthcheck": check} for check in (
        {}, {"Test": []}, {"Test": ["NONE"]}, {"Test": ["OTHER", "x"]}, {"Test": ["CMD"]}, {"Test": ["CMD-SHELL"]},
        {"Test": ["CMD", "true"], "Interval": 1, "Timeout": -1, "Retries": -1})},
}


@pytest.mark.parametrize("case", SETTINGS)
def test_a_process_sees_the_same(engines, case):
    archive = image_archive(base_layer(), ACCOUNTS, config=SETTINGS[case])
    assert_same(*engines.outputs(archive, "/bin/sh", "-c", REPORT))


@pytest.mark.parametrize("config", [
    {"Cmd": "pwd"}, {"Entrypoint": "echo", "Cmd": "one word"}, {"Entrypoint": [""], "Cmd": ["echo", "a"]},
    {"Entrypoint": [], "Cmd": ["echo", "", None, "b"]}, {"Entrypoint": ["echo", "c"], "Cmd": None},
    {"Entrypoint": "", "Cmd": ["pwd"]}, {"Cmd": ["bin/echo", "relative"]}, {"Cmd": ["echo", "\ud83d", "\U0001f41f"]},
    {"Cmd": ["echo", "a b"], "ArgsEscaped": True, "Shell": "/nowhere"}, {"Cmd": ["pwd"], "Env": None},
], ids=json.dumps)
def test_the_same_command_runs(engines, config):
    assert_same(*engines.outputs(image_archive(base_layer(), config=config)))


def test_repeated_variables_of_the_user_and_of_an_exec(engines):
    def look(daemon):
        name = daemon.docker("run", "-d", "--network=none", "-eB=1", "-eB=2", differentiallib.NAME, "sleep", "99")
        seen = [daemon.docker("exec", *flags, name, "sh", "-c", REPORT) for flags in ((), ("-e", "A=3", "-e", "A=4"))]
        seen.append(daemon.docker("inspect", "-f", "{{json .Config.Env}}", name))
        daemon.docker("rm", "-f", name)
        return seen

    assert_same(*engines.observe(image_archive(base_layer(), ACCOUNTS, config={"Env": ["A=1", "A=2"]}), look))


@pytest.mark.parametrize("signal", ["SIGUSR1", "usr1", "10", "SIGRTMIN+3", "RTMAX-1"])
def test_the_same_signal_stops(engines, signal):
    script = 'for s in 10 15 37 63; do trap "exit $s" $s; done; echo ready; sleep 99 & wait'

    def look(daemon):
        name = daemon.docker("run", "-d", "--network=none", differentiallib.NAME, "sh", "-c", script)
        wait_for("the traps are set", lambda: daemon.docker("logs", name))
        daemon.docker("stop", name)
        code = daemon.docker("wait", name)
        daemon.docker("rm", name)
        return code

    assert_same(*engines.observe(image_archive(base_layer(), config={"StopSignal": signal}), look))


def test_ports_are_published_alike(engines):
    def look(daemon):
        name = daemon.docker("run", "-d", "-P", differentiallib.NAME, "sleep", "99")
        ports = apilib.get(daemon, f"/containers/{name}/json")["NetworkSettings"]["Ports"]
        daemon.docker("rm", "-f", name)
        return sorted(port for port, bindings in ports.items() if bindings)

    config = {"ExposedPorts": dict.fromkeys(("80/tcp", "53/udp", "81"), {})}
    ours, theirs = engines.observe(image_archive(base_layer(), config=config), look)
    assert ours == sorted(port if "/" in port else f"{port}/tcp" for port in theirs)


def spliced(text):
    """Returns a configuration with the members in the bytes `text` added to it."""
    return json.dumps(image_config(base_layer())).encode()[:-1] + b"," + text + b"}"


def without(*names):
    return json.dumps({key: value for key, value in image_config(base_layer()).items() if key not in names}).encode()


DIFF_IDS = b'"diff_ids":["%s"]' % digest(base_layer()).encode()
TEXTS = {
    "NUL": spliced(rb'"history":[{"created_by":"a\u0000b"}],"config":{"Labels":{"a\u0000":"\u0000"}}'),
    "surrogates": spliced(rb'"comment":"\ud83d \udc1f \ud83d\ud83d\udc1f \\ud83d"'),
    "Latin-1": spliced(b'"author":"caf\xe9 \xff\xc3","\xe9":1'),
    "large numbers": spliced(b'"count":18446744073709551615,"other":[-1e999,%s]' % (b"9" * 400)),
    "a member twice": spliced(b'"author":"first","author":"last"'),
    "white space": b"\n\t " + without() + b"\r\n",
    **{f"created {time}": spliced(b'"created":%s,"history":[{"created":%s}]' % (time, time)) for time in (
        b"null", b'"0001-01-01T00:00:00Z"', b'"0000-01-01T00:00:00Z"', b'"1601-01-01T00:00:00Z"',
        b'"9999-12-31T23:59:59Z"', b'"1969-12-31T23:59:59.1234567891-08:00"', b'"2024-01-01T00:00:00,5Z"')},
    "no rootfs type": spliced(b'"rootfs":{%s}' % DIFF_IDS),
    "another rootfs type": spliced(b'"rootfs":{"type":"layers+base",%s}' % DIFF_IDS),
    "no config": without("config", "created"),
    "a null config": without("config")[:-1] + b',"config":null,"history":null,"container_config":null}',
    "a short history": spliced(b'"history":[{"empty_layer":true},{"empty_layer":true}]'),
    "a null history entry": spliced(b'"history":[null]'),
    "no OS": without("os"),
    "no architecture": without("architecture"),
    "the OS in capitals": spliced(b'"os":"Linux"'),
    "an alias of the architecture": spliced(b'"architecture":"x86_64"'),
    "a 32-bit architecture": spliced(b'"architecture":"386"'),
    "another architecture": spliced(b'"architecture":"s390x"'),
    "a variant of another architecture": spliced(b'"variant":"v8"'),
}


@pytest.mark.parametrize("case", TEXTS)
def test_the_same_texts_are_images(engines, case):
    def look(daemon):
        name = differentiallib.NAME
        ran = daemon.run("run", "--rm", "--network=none", name, "/bin/echo", "ran")
        image = apilib.get(daemon, f"/images/{name}/json")
        daemon.docker("images")
        daemon.docker("history", name)
        saved = apilib.request(daemon, "GET", f"/images/{name}/get").data
        return (ran.stdout, "does not match" in ran.stderr, TEXTS[case] in saved,
                [image.get(key) or "" for key in ("Id", "Os", "Architecture", "Author", "Comment")])

    assert_same(*engines.observe(image_archive(base_layer(), text=TEXTS[case]), look))


@pytest.mark.parametrize("text", [without("rootfs"), spliced(b'"os":"windows"'), spliced(b'"config":{"Env":"A=1"}'),
                                  without() + b"x", spliced(b'"a":01'), spliced(b'"a":"\\x"')], ids=range(6))
def test_the_same_texts_are_refused(engines, text):
    assert all(isinstance(got, Refused) for got in engines.outputs(image_archive(base_layer(), text=text), "true"))


# Manifests and indexes


@pytest.fixture(scope="module")
def registry(engines):
    """One registry's content, served in the networks of both engines."""
    with contextlib.ExitStack() as ends:
        first, second = (FakeRegistry(types.SimpleNamespace(
            ends=ends, listen=lambda *where, pid=daemon.host.pid: listen_in(f"/proc/{pid}/ns/net", *where)), 5000)
            for daemon in (engines.shoald, engines.dockerd))
        second.blobs, second.documents = first.blobs, first.documents
        yield first


def put(registry, body, content_type):
    data = body if isinstance(body, bytes) else json.dumps({"schemaVersion": 2, **body}).encode()
    registry.documents[digest(data)] = registry.documents["1"] = (content_type, data)
    return {"mediaType": content_type, "digest": digest(data), "size": len(data)}


def image(registry, *layers, kind=MANIFEST, config_type=CONFIG, layer=None, pack=gzip.compress, fields=None, **members):
    """Adds an image under the tag 1. `layer` changes its layers' descriptors, where None removes a member."""
    layers = layers or (base_layer(), tar(member("mark", json.dumps(fields).encode())))
    layers = [data for data in layers if data is not None]
    config = json.dumps(image_config(*layers, **fields or {})).encode()
    descriptors = [{**registry.blob(pack(data, 1, mtime=0), LAYER), **(layer or {})} for data in layers]
    body = {"mediaType": kind, "config": registry.blob(config, config_type),
            "layers": [{key: value for key, value in d.items() if value is not None} for d in descriptors], **members}
    return put(registry, {key: value for key, value in body.items() if value is not None}, kind)


def entry(registry, platform, **members):
    fields = dict(zip(("os", "architecture", "variant"), platform.split("/")))
    return {**image(registry, fields=fields), "platform": fields, **members}


def index(registry, *entries, kind=INDEX, **members):
    entries = [entry(registry, item) if isinstance(item, str) else item for item in entries]
    return put(registry, {"mediaType": kind, "manifests": entries, **members}, kind)


def attestation(registry):
    return entry(registry, "unknown/unknown", annotations={"vnd.docker.reference.type": "attestation-manifest"})


def pulled(engines, *platforms, run=True):
    def look(daemon):
        try:
            for platform in platforms or ("",):
                result = daemon.run("pull", f"--platform={platform}", f"{X}:1")
                if result.returncode:
                    return Refused(result.stderr)
            found = apilib.get(daemon, f"/images/{X}:1/json")
            # After a change of platform, dockerd leaves the index's digest with the previous image.
            facts = found["Id"], found["RootFS"].get("Layers"), len(platforms) < 2 and found["RepoDigests"]
            return facts, "WARNING" in result.stdout, run and differentiallib.output(
                daemon, "sh", "-c", "ls /; cat /mark; true", name=f"{X}:1")
        finally:
            daemon.docker("image", "prune", "-af")

    return engines.both(look)


ONE, OTHER = tar(member("mark", b"one")), tar(member("mark", b"other"))
MANIFESTS = {
    **{f"config type {kind!r}": lambda r, kind=kind: image(r, kind=DOCKER_MANIFEST, config_type=kind)
       for kind in ("application/octet-stream", "application/json", "text/html", "", None)},
    **{f"layers with {change}": lambda r, change=change: image(r, layer=change) for change in (
        {"mediaType": None}, {"mediaType": "application/octet-stream"}, {"mediaType": "text/html"},
        {"mediaType": "application/vnd.docker.image.rootfs.diff"}, {"mediaType": LAYER.replace("gzip", "zstd")},
        {"mediaType": "application/vnd.oci.image.layer.nondistributable.v1.tar+gzip"},
        {"mediaType": "application/vnd.docker.image.rootfs.foreign.diff.tar.gzip", "urls": ["http://127.0.0.1:5000/"]},
        {"size": None}, {"size": 0}, {"size": -1}, {"annotations": {"a": "\0\ud83d"}})},
    "uncompressed layers called gzip": lambda r: image(r, pack=lambda data, *_, **__: data),
    "no media type": lambda r: image(r, mediaType=None),
    "a subject": lambda r: image(r, subject={"mediaType": MANIFEST, "digest": digest(b""), "size": 2}),
    "empty layers": lambda r: image(r, tar(), base_layer(), tar(), tar(), ONE, tar()),
    "a layer without bytes": lambda r: image(r, base_layer(), b"", ONE),
    "repeated layers": lambda r: image(r, base_layer(), ONE, OTHER, ONE, ONE),
    "120 layers": lambda r: image(r, base_layer(), *(tar(member(f"f{i}")) for i in range(119))),
    "Docker's list of OCI manifests": lambda r: index(r, "linux/s390x", "linux/amd64", kind=DOCKER_LIST),
    "an index without a media type": lambda r: put(r, {"manifests": [entry(r, "linux/amd64")]}, INDEX),
    "attestations": lambda r: index(r, attestation(r), "linux/amd64", attestation(r)),
    "Windows first": lambda r: index(r, "windows/amd64", "linux/amd64"),
    "an entry without a platform": lambda r: index(r, "linux/s390x", image(r)),
    "an entry with an empty platform": lambda r: index(r, {**image(r), "platform": {}}),
    "an entry without a platform first": lambda r: index(r, image(r), "linux/386"),
    "an entry without an OS": lambda r: index(r, "/amd64"),
    "an entry without a media type": lambda r: index(r, entry(r, "linux/amd64", mediaType="")),
    "two entries for one platform": lambda r: index(r, "linux/amd64/v1", "linux/amd64"),
    "a nested index": lambda r: index(r, index(r, index(r, "linux/arm64", "linux/amd64", attestation(r)))),
    **{f"only {platform}": lambda r, platform=platform: index(r, "linux/s390x", platform) for platform in (
        "linux/amd64/v2", "linux/386", "linux/i386", "linux/x86_64", "Linux/AMD64")},
    "levels of amd64": lambda r: index(r, "linux/386", "linux/amd64", "linux/amd64/v3", "linux/amd64/v2",
                                       "linux/amd64/v9"),
}


@pytest.mark.parametrize("case", MANIFESTS)
def test_the_same_image_is_pulled(engines, registry, case):
    MANIFESTS[case](registry)
    assert_same(*pulled(engines))


def test_an_image_without_layers(engines, registry):
    image(registry, None)
    assert_same(*pulled(engines, run=False))


@pytest.mark.parametrize("make", [
    lambda r: image(r, fields={"os": "windows"}), lambda r: index(r, "windows/amd64", "linux/arm64"), index,
    lambda r: index(r, "linux/amd64/v9"), lambda r: image(r, config_type="application/vnd.cncf.helm.config.v1+json"),
    lambda r: image(r, layer={"mediaType": "application/vnd.dev.cosign.simplesigning.v1+json"}),
], ids=["windows", "other platforms", "empty index", "unknown level", "chart", "signature"])
def test_the_same_is_not_pulled(engines, registry, make):
    make(registry)
    assert all(isinstance(result, Refused) for result in pulled(engines))


ALL = ("linux/amd64", "linux/amd64/v2", "linux/386", "linux/arm/v5", "linux/arm/v6", "linux/arm/v7", "linux/arm64/v8")


@pytest.mark.parametrize("offered, wanted", [
    *((ALL, [wanted]) for wanted in (
        "amd64", "x86_64", "i386", "arm", "armhf", "armel", "aarch64", "linux", "Linux/ARM64", "linux/arm/6",
        "linux/arm/v8", "linux/arm64/8", "linux/amd64/v1", "linux/amd64/v3", "linux/x86-64", "linux/s390x", "windows",
        "nonsense", "linux/arm/v7/x", "linux/*")),
    (["linux/arm/v6", "linux/arm/v7"], ["linux/arm64"]), (["linux/arm/v7"], ["linux/arm/v6"]),
    (["linux/arm"], ["linux/arm/v7"]), (["linux/arm/7"], ["linux/arm"]), (["linux/aarch64"], ["linux/arm64/v8"]),
    (["windows/amd64"], ["windows/amd64"]), (ALL, ["linux/arm/v6", "linux/arm/v7"]), (ALL, ["386", "linux/amd64"]),
    (ALL, ["linux/arm/v7", "linux/arm64"]), (ALL, ["linux/amd64", ""]), (ALL, ["", "linux/amd64"]),
], ids=lambda value: "all" if value is ALL else "+".join(value))
def test_the_same_platform_is_chosen(engines, registry, offered, wanted):
    index(registry, *offered)
    ours, theirs = pulled(engines, *wanted, run=False)
    assert ours == theirs
