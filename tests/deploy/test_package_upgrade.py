"""`shoal node upgrade` on a host that has the .deb or the .rpm, with the real installer and package managers."""

import shutil

import installlib
import privileges
import pytest
from installlib import BUILD, SETTINGS, TOP, replace, run, variant

pytestmark = [privileges.needs_privileges, pytest.mark.slow,
              pytest.mark.skipif(not (BUILD / "bin/shoald").exists(), reason="needs a build"),
              pytest.mark.skipif(not shutil.which("rpmbuild"), reason="needs rpm")]
INSTALL = {"deb": "dpkg --install", "rpm": "rpm --upgrade"}
QUERY = {"deb": "dpkg --verify shoal; dpkg-query --show --showformat '${source:Upstream-Version}' shoal",
         "rpm": "rpm --verify shoal; rpm --query --queryformat '%{VERSION}' shoal"}
PACKAGED_DAEMON = "/usr/lib/shoal/bin/shoald"
VERSION = "shoald --version | cut -d ' ' -f 2"


@pytest.fixture(scope="module", name="releases")
def releases_fixture(tmp_path_factory):
    """A directory that has one with the packages of each release, and the versions `current` and `newer`."""
    base = tmp_path_factory.mktemp("releases")
    current = run(BUILD / "bin/shoald", "--version").split()[1]
    newer = current.replace("+git2", "+git3")
    trees = {"current": installlib.release_tree(base)}
    trees["newer"] = variant(trees["current"], base / "newer-tree", VERSION=newer)
    for name in "shoal", "shoald":
        program = trees["newer"] / "lib" / name
        content = program.read_bytes().replace(current.encode(), newer.encode())
        program.unlink()
        program.write_bytes(content)
    trees["broken"] = variant(trees["newer"], base / "broken-tree")
    replace(trees["broken"] / "bin/shoald", '#!/bin/sh\n[ $# != 0 ] || { echo "cannot open the widget"; exit 1; }\n')
    trees["rebuilt"] = variant(trees["newer"], base / "rebuilt-tree")
    (trees["rebuilt"] / "lib/libfixed.so").touch()
    for name, tree in trees.items():
        run(TOP / "deploy/package", tree, base / name)
    return base, current, newer


@pytest.mark.parametrize("kind", ["deb", "rpm"])
def test_a_node_keeps_its_package_through_failed_and_successful_upgrades(releases, tmp_path, kind):
    base, current, newer = releases
    upgrade = f"shoal node upgrade --release {base}"
    with installlib.Host(tmp_path) as host:
        host.sh(f"{INSTALL[kind]} {base}/current/*.{kind}; shoal swarm init --advertise-addr 127.0.0.1")
        container, first = host.start_container(), host.daemon()
        assert "No node was upgraded" in host.sh("shoal node upgrade")
        assert f"installed from the .{kind}" in host.fails("shoal node upgrade --force")
        assert "no-such-key" in host.fails(f"""echo '{{"no-such-key": 1}}' >{SETTINGS}; {upgrade}/newer""")
        host.sh(f"echo '{{}}' >{SETTINGS}")
        assert (host.daemon(), host.sh(QUERY[kind])) == (first, current)

        for _ in range(2):  # the second time, the previous version is the one in /opt
            output = host.fails(f"{upgrade}/broken")
            assert "cannot open the widget" in output and "the previous version is in use again" in output
            assert (host.sh(VERSION), host.container()) == (current, container)

        assert f"Shoal {newer} runs on 1 of 1 nodes." in host.sh(f"{upgrade}/newer")
        second = host.daemon()
        assert (second[1], host.sh(QUERY[kind])) == (PACKAGED_DAEMON, newer)
        assert not [file for file in host.files() if file.startswith(("/opt/shoal/current", "/usr/local"))]
        output = host.sh(f"{upgrade}/newer")
        assert "No node was upgraded" in output and "warning" not in output and host.daemon() == second
        assert "would be a downgrade" in host.fails(f"{upgrade}/current")

        assert "No node was upgraded" not in host.sh(f"{upgrade}/rebuilt; ls /usr/lib/shoal/lib/libfixed.so")
        assert host.daemon() != second and (host.sh(QUERY[kind]), host.container()) == (newer, container)
        assert "/opt/shoal" not in host.files()


def test_apt_takes_a_later_build_as_an_upgrade(releases, tmp_path):
    base, _, newer = releases
    with installlib.Host(tmp_path) as host:
        host.sh(f"dpkg --install {base}/current/*.deb")
        container = host.start_container()
        # The PATH has the stand-in for systemctl.
        assert "1 upgraded" in host.sh(f"cd {base}/newer; apt install ./shoal_*.deb --yes --no-install-recommends "
                                       "--option DPkg::Path=$PATH")
        assert host.sh("shoal version --format '{{(index .Server.Components 1).Version}}'") == newer
        assert host.container() == container
