"""
The release tarball on systems other than the one that built it. Each system boots once for all its tests.

Each trusts the test's CA at the path of another distribution, and reaches a registry on its router by name.
"""

import contextlib
import json
import re
import subprocess

import pytest
from waiting import wait_for

import vmsite
import vmsystems
from registrylib import Authority
from vmsystems import ADDRESS, ROUTER

pytestmark = pytest.mark.systems

REGISTRY = "registry.test"
BASE = f"{REGISTRY}/base:1"
SLOW_S = 600
RHEL_NSSWITCH = """passwd: files sss systemd
group: files [SUCCESS=merge] sss [SUCCESS=merge] systemd
hosts: files myhostname resolve [!UNAVAIL=return] dns
services: files sss"""
STACK = f"""
services:
  web:
    image: {BASE}
    command: [httpd, -f, -h, /run/secrets]
    stop_signal: KILL
    ports: ["8080:80"]
    secrets: [index.html, second]
    deploy:
      resources:
        limits:
          memory: 64M
secrets:
  index.html: {{file: /root/first}}
  second: {{file: /root/second}}
"""


def set_up_debian_13(system, authority):
    assert system.sh("cat /etc/debian_version").startswith("13.")
    system.write("/usr/local/share/ca-certificates/test.crt", authority)
    system.sh("cat /usr/local/share/ca-certificates/test.crt >>/etc/ssl/certs/ca-certificates.crt")
    system.sh("/root/shoal-*/install.sh")


def set_up_debian_11(system, authority):
    """Has RHEL's certificate path and nsswitch.conf."""
    assert system.sh("cat /etc/debian_version").startswith("11.")
    system.write("/etc/pki/tls/certs/ca-bundle.crt", authority)
    system.write("/etc/nsswitch.conf", RHEL_NSSWITCH)
    system.sh("rm -r /etc/ssl /usr/lib/ssl")
    system.sh("/root/shoal-*/install.sh")


def set_up_arm(system, authority):
    """Has Alpine's certificate path, and neither systemd nor a C library. The release runs where it was unpacked."""
    assert system.sh("uname -m; grep -m 1 KernelPageSize /proc/self/smaps").split() == [
        "aarch64", "KernelPageSize:", "16", "kB"]
    system.write("/etc/ssl/cert.pem", authority)
    system.write("/etc/passwd", "root:x:0:0::/root:/bin/sh")
    system.write("/etc/group", "root:x:0:")
    system.sh(f"hostname pi; modprobe virtio_net; ip link set lo up; ip link set eth0 up; "
              f"ip address add {ADDRESS}/24 dev eth0; ip route add default via {ROUTER}")
    system.sh("ln -s /root/shoal-*/bin/* /usr/bin; setsid shoald >/dev/console 2>&1 &")
    wait(system, "the daemon answers", lambda: system.attempt("shoal version")[0] == 0)


SYSTEMS = {
    "debian13": (vmsystems.Debian, ("trixie", "trixie"), vmsystems.debian_recipe, set_up_debian_13),
    "debian11": (vmsystems.Debian, ("bullseye", "bookworm"), vmsystems.debian_recipe, set_up_debian_11),
    "arm64": (vmsystems.Arm, (), vmsystems.arm_recipe, set_up_arm),
}


def wait(system, what, condition):
    return wait_for(what, condition, SLOW_S, 1, system.last_words)


def registry_start(router, work):
    """Starts a registry with TLS on the router. Returns the certificate of its CA."""
    ca = Authority(work / "ca")
    ca.run("req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=registry",
           "-CA", "ca.crt", "-CAkey", "ca.key", "-addext", "basicConstraints=CA:FALSE",
           "-addext", f"subjectAltName=DNS:{REGISTRY}", "-keyout", "registry.key", "-out", "registry.crt")
    (work / "registry.yml").write_text(json.dumps({
        "version": 0.1, "storage": {"filesystem": {"rootdirectory": str(work / "registry")}},
        "http": {"addr": ":443", "tls": {"certificate": f"{ca.root}/registry.crt", "key": f"{ca.root}/registry.key"}}}))
    with open(work / "registry.log", "wb") as log:
        process = router.stack.enter_context(subprocess.Popen(
            ["nsenter", "-t", str(router.process.pid), "--net", "docker-registry", "serve", work / "registry.yml"],
            stdout=log, stderr=log))
    router.stack.callback(process.kill)
    wait_for("the registry listens", lambda: router.sh("ss -Hltn"), show=(work / "registry.log").read_text)
    return (ca.root / "ca.crt").read_text()


def boot(system, stack):
    """Starts the system and its router. Returns the certificate of the registry's CA."""
    system.router = vmsite.Router(stack)
    system.router.sh(f"ip address add {ROUTER}/24 dev lan")
    system.router.serve_dns(ROUTER, REGISTRY, ROUTER)
    authority = registry_start(system.router, system.work)
    system.power_on(system.router)
    return authority


def unpack(system):
    system.write("/etc/resolv.conf", f"nameserver {ROUTER}")
    system.write("/root/base/Dockerfile",
                 'FROM scratch\nCOPY busybox /bin/\nRUN ["busybox", "--install", "-s", "/bin"]')
    system.sh("cd /root; tar -xf /dev/vdb; cp /shoal/busybox base; echo one >first; echo two >second")


@pytest.fixture(scope="module", params=SYSTEMS)
def system(request, tmp_path_factory):
    """A system on which Shoal runs, and has built the image BASE."""
    kind, arguments, recipe, set_up = SYSTEMS[request.param]
    if why_not := kind.missing(recipe(*arguments)):
        pytest.skip(why_not)
    with contextlib.ExitStack() as stack:
        made = kind(tmp_path_factory.mktemp(request.param), *arguments)
        authority = boot(made, stack)
        unpack(made)
        set_up(made, authority)
        made.sh(f"shoal build -t {BASE} /root/base")
        yield made


def has_memory_controller(system):
    return system.arch == "amd64"


def test_check_and_info_describe_the_host(system):
    findings = system.sh("shoald --check")
    info = json.loads(system.sh("shoal info --format json"))
    print(findings)
    assert (info["Architecture"], info["KernelVersion"]) == tuple(system.sh("uname -m; uname -r").split())
    assert info["MemoryLimit"] == has_memory_controller(system) and info["PidsLimit"] and info["CpuCfsQuota"]
    warnings = set(re.findall(r"(?m)^warning +(.+?)  ", findings)) - {"AppArmor"}  # no system has that package
    if has_memory_controller(system):
        assert not warnings, findings
    else:
        assert "memory limits" in warnings, findings
        assert "cgroup_enable=memory" in findings and "16 KiB" in findings
        assert any("No memory limit support" in warning for warning in info["Warnings"]), info["Warnings"]


def test_pull_over_https_loads_no_library_of_the_host(system):
    image = f"{REGISTRY}/base:pulled"
    system.write("/root/pulled/Dockerfile", f"FROM {BASE}\nCOPY word /")
    system.write("/root/pulled/word", "pulled")
    system.sh(f"shoal build -t {image} /root/pulled; shoal push {image}; shoal rmi {image}; "
              "shoal builder prune --all --force")
    assert "Pull complete" in system.sh(f"shoal pull {image}")
    assert system.sh(f"shoal run --rm --init {image} cat /word") == "pulled"
    mapped = {line.split()[-1] for line in system.sh("grep '[.]so' /proc/$(pidof shoald)/maps").splitlines()}
    tree = system.sh("readlink /proc/$(pidof shoald)/exe").removesuffix("/bin/shoald")
    assert any("libcurl" in path for path in mapped) and all(path.startswith(tree + "/lib/") for path in mapped), mapped


def test_build_with_two_secret_mounts(system):
    system.write("/root/secrets/Dockerfile", f"FROM {BASE}\nRUN --mount=type=secret,id=a --mount=type=secret,id=b "
                 "cat /run/secrets/a /run/secrets/b >/both")
    system.sh("shoal build -t both --secret id=a,src=/root/first --secret id=b,src=/root/second /root/secrets")
    assert system.sh("shoal run --rm both cat /both") == "one\ntwo"


def test_container_with_a_memory_limit(system):
    output = system.sh(f"shoal run --rm -m 64m {BASE} sh -c 'cat /sys/fs/cgroup/memory.max || echo no limit'")
    if has_memory_controller(system):
        assert output == str(64 << 20)
    else:
        assert "Limitation discarded" in output and output.endswith("no limit")


def test_stack_with_two_secrets_and_a_memory_limit(system):
    system.write("/root/stack.yml", STACK)
    system.sh(f"shoal swarm init --advertise-addr {ADDRESS} --dispatcher-heartbeat 2m; "
              "shoal stack deploy --detach -c /root/stack.yml site")
    wait_for("the published port answers", lambda: system.router.fetch(ROUTER, ADDRESS, 8080) == "one", SLOW_S, 1,
             lambda: system.sh("shoal service ps --no-trunc site_web") + system.last_words())
    assert system.sh("shoal exec $(shoal ps -q) wget -q -O - http://web/second") == "two"
    assert len(system.sh("shoal stack history site").splitlines()) == 2, "the daemon has read the file itself"


def test_the_bundled_proxy_serves_https(system):
    """Uses the stack of the test before."""
    def page():
        return system.router.sh(f"curl -s -m 30 --noproxy '*' --cacert {system.work}/root.pem "
                                f"--resolve web.test:443:{ADDRESS} https://web.test/ || true").strip()

    system.sh("shoal proxy enable --detach; shoal service update --detach --http-host web.test --http-port 80 site_web")
    wait(system, "the local CA exists", lambda: system.attempt("shoal proxy ca")[0] == 0)
    (system.work / "root.pem").write_text(system.sh("shoal proxy ca"))
    wait_for("the route answers", lambda: page() == "one", SLOW_S / 4, 1,
             lambda: system.sh("shoal proxy inspect") + system.last_words())
    if system.attempt("command -v systemctl")[0] == 0:
        for action in "stop", "start":
            system.sh(f"systemctl {action} shoald")
            assert page() == "one", action
    wait(system, "the manager accepts writes", lambda: system.attempt("shoal proxy disable")[0] == 0)
    wait(system, "the proxy has stopped", lambda: not page())
