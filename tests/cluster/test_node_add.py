"""`shoal node add`, on the hosts of provisionlib.py."""

import re
import shutil

import pytest
from provisionlib import ARCH, Hosts, script
from swarmlib import BIN
from trafficlib import node_address

OTHER_ARCH = "arm64" if ARCH == "amd64" else "amd64"


def test_a_host_is_added_without_exposing_the_token_and_then_upgraded(make_cluster):
    hosts = make_cluster(1, 1, formed=False, kind=Hosts)
    tree, trace = hosts.tree(hosts.version), hosts.base / "trace"
    (tree / "bin").mkdir()
    shutil.copy(BIN / "shoal", tree / "bin")
    output = hosts.run("m1", "strace", "-fvy", "-s", "4096", "-e", "trace=execve,write", "-o", trace,
                       tree / "bin/shoal", "node", "add", "root@w1")
    assert "    the installer prints a line\n" in output and "is ready as a worker" in output
    assert hosts.listed()["w1"]["Spec"]["Labels"] == {"shoal.ssh": "root@w1"}
    # The program that is sent to the host contains the prefix alone.
    with_token = [line for line in trace.read_text().splitlines() if re.search(r"SWMTKN-1-\w", line)]
    assert with_token and all("write(1<pipe:" in line for line in with_token), with_token

    output = hosts.node_command("upgrade", "--release", hosts.dist(hosts.newer))
    assert "leader m1 (this host)" in output and "worker w1 (root@w1)" in output
    assert hosts.installed() == ["w1", "m1", "w1"]
    assert hosts.versions() == {"m1": hosts.newer, "w1": hosts.newer}
    hosts.wait_clean()


@pytest.mark.slow
def test_an_interrupted_addition_is_resumed(make_cluster):
    hosts = make_cluster(3, 2, formed=False, kind=Hosts)
    hosts.use_sshd()
    dist, go = hosts.dist(hosts.version), hosts.base / "go"
    hosts.hook(f"mkdir /run/installing; until [ -e {go} ]; do sleep 0.1; done; rmdir /run/installing")
    hosts.interrupt("Installing", "add", "--release", dist, "w1", meanwhile=hosts.installed)
    assert "has not responded for 5s" in hosts.node_command("add", "--release", dist, "--timeout", "5s", "w1", code=1)
    assert not hosts.installed(), "a second installer must wait for the first"
    go.touch()
    for host, step in ("w1", "Adding"), ("w2", "Sending"), ("m2", "Joining"), ("m3", "Installing"):
        role = "manager" if host[0] == "m" else "worker"
        words = "add", "--release", dist, "--role", role, host
        hosts.interrupt(step, *words)
        assert f"is ready as a {role}" in hosts.node_command(*words)
    assert {name: n["Spec"]["Labels"] for name, n in hosts.listed().items()} == \
        {"m1": {}, **{name: {"shoal.ssh": name} for name in hosts.nodes[1:]}}

    hosts.installed()
    assert "already in this swarm" in hosts.node_command("add", "--release", dist, "m2")
    assert "shoal node promote w1" in hosts.node_command("add", "--release", dist, "--role", "manager", "w1", code=1)
    assert not hosts.installed()
    hosts.wait_clean()


@pytest.mark.slow
def test_a_host_with_several_addresses_advertises_the_given_one(make_cluster):
    hosts = make_cluster(2, 0, formed=False, kind=Hosts)
    hosts.sh("m2", "ip address add 10.200.0.77/16 dev eth0")
    words = "add", "--release", hosts.dist(hosts.version), "--role", "manager", "--availability", "drain", "m2"
    assert "it's; exit" in hosts.node_command(*words, "--advertise-addr", "it's; exit", code=1)
    assert "control character" in hosts.node_command(*words, "--advertise-addr", "a\nb", code=1)
    hosts.node_command(*words, "--advertise-addr", "10.200.0.77")
    node = hosts.listed()["m2"]
    assert (node["ManagerStatus"]["Addr"], node["Spec"]["Availability"]) == ("10.200.0.77:2377", "drain")


@pytest.fixture(scope="module", name="shared")
def fixture_shared(make_shared_cluster):
    return make_shared_cluster(1, 1, formed=False, kind=Hosts)


@pytest.fixture(name="refusal")
def fixture_refusal(shared):
    """Returns a function that runs a `node add` which must fail before it installs anything."""
    def refusal(*words, release=None):
        output = shared.node_command("add", "--release", release or shared.dist(shared.version), *words, code=1)
        assert not shared.installed() and list(shared.listed()) == ["m1"]
        return output

    ssh = (shared.base / "client/ssh").read_text()
    yield refusal
    for path in (shared.base / "client").iterdir():
        path.unlink()
    script(shared.base / "client/ssh", ssh)
    shared.wait_clean()
    shared.sh("w1", "rm -rf /opt/bin")


@pytest.mark.slow
def test_invalid_arguments_are_refused_before_any_login(shared, refusal):
    (shared.base / "logins").write_text("")
    for destination in "-V", "root@-V", "-l@w1", "w1;true", "w 1", "", "root@", "w1:ssh", "ssh://w1":
        assert "as an SSH destination" in refusal("--", destination)
    assert "hunter2" not in refusal("root:hunter2@w1")
    assert "invalid role" in refusal("--role", "leader", "w1")
    assert "availability" in refusal("--availability", "busy", "w1")
    assert "invalid --timeout" in refusal("--timeout", "0s", "w1")
    assert "has no file named" in refusal("w1", release=shared.base)
    assert "--release" in shared.node_command("add", "w1", code=1), "a build is no release"
    assert "not a swarm manager" in shared.run("w1", BIN / "shoal", "node", "add", "--release",
                                               shared.dist(shared.version), "m1", code=1)
    assert (shared.base / "logins").read_text() == ""


@pytest.mark.slow
def test_ssh_gets_the_user_port_and_host_as_separate_arguments(shared, refusal):
    shared.ssh("exit 255")
    for destination, words in ("me@[fd00::1]:2222", "-l me -p 2222 -- fd00::1 "), ("fd00::1", "=30 -- fd00::1 "):
        assert "check that an SSH client is installed" in refusal(destination)
        assert words in (shared.base / "logins").read_text().splitlines()[-1]


@pytest.mark.slow
def test_a_damaged_or_unsuitable_release_is_not_installed(shared, refusal):
    dist = shutil.copytree(shared.dist(shared.version), shared.base / "damaged")
    (tarball,) = dist.glob("*.tar.gz")
    tarball.write_bytes(tarball.read_bytes()[:-20])
    assert "SHA256SUMS has another checksum" in refusal("w1", release=dist)
    (dist / "SHA256SUMS").write_text("")
    assert "SHA256SUMS has another checksum" in refusal("w1", release=dist)
    (dist / "SHA256SUMS").unlink()
    assert "cannot unpack the release" in refusal("w1", release=dist)
    with tarball.open("wb") as file:
        file.truncate((256 << 20) + 1)  # LIMIT_PROVISION_RELEASE
    assert "at most 256 MiB" in refusal("w1", release=dist)
    tarball.rename(dist / tarball.name.replace(ARCH, OTHER_ARCH))
    assert f"cannot read the release for {ARCH} hosts" in refusal("w1", release=dist)
    assert "run `shoal node upgrade` first" in refusal("w1", release=shared.dist(shared.newer))
    shared.sh("w1", f"ln -s {shared.programs(shared.newer)} /opt/bin")
    assert "would be a downgrade" in refusal("w1")


@pytest.mark.slow
def test_the_rest_of_an_upload_to_a_full_disk_is_not_run_as_commands(shared, refusal):
    dist = shared.base / "large"
    dist.mkdir()
    (dist / f"shoal-{shared.version}-linux-{ARCH}.tar.gz").write_text("touch /run/executed\n" * 200_000)
    shared.sh("w1", "mount -o remount,size=64k /opt")
    assert "No space left on device" in refusal("w1", release=dist)
    shared.sh("w1", "mount -o remount,size=64m /opt; test ! -e /run/executed")


@pytest.mark.slow
def test_a_host_in_another_swarm_is_left_alone(shared, refusal):
    shared.sh("w1", f"ln -s {BIN} /opt/bin; shoal swarm init --advertise-addr {node_address('w1')}")
    assert "in another swarm" in refusal("w1")
    shared.sh("w1", "shoal swarm leave --force")


@pytest.mark.slow
def test_a_user_without_sudo_is_told_what_to_do(shared, refusal):
    script(shared.base / "client/id", "echo 1000")
    script(shared.base / "client/sudo", "echo sudo: a password is required >&2; exit 1")
    assert "(sudo: a password is required); log in as root, or allow sudo without a password" in refusal("w1")


@pytest.mark.slow
def test_an_ssh_that_hangs_or_floods_is_ended(shared, refusal):
    assert "(default 5m)" in shared.node_command("add", "--help")  # LIMIT_PROVISION_STEP_MS, which --timeout replaces
    shared.ssh("exec sleep 1000")
    assert "has not responded for 5s" in refusal("--timeout", "5s", "w1")
    shared.ssh("exec yes")
    assert "printed more than 1048576 bytes" in refusal("w1")  # LIMIT_PROVISION_OUTPUT
