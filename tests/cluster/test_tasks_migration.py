"""
The manual's ways to bring data into a swarm, typed as they are printed: from a directory, from Compose and from Swarm.

`ssh` is a stand-in that runs its command on the manager. The other computer has no `shoal`.
"""

import io
import os
import shutil
import subprocess
import tarfile

import manuallib
import outside
import pytest
from apilib import running_dockerd
from manuallib import Reader, blocks, cgroup_of, steps
from swarmlib import BIN, IMAGE, TOOL, TOP
from tokenlib import shoal
from waiting import wait_for

pytestmark = [pytest.mark.swarm(1, 1), pytest.mark.slow]

VOLUMES = TOP / "docs/reference/volumes.md"
COMPOSE = TOP / "docs/tasks/migrate-from-compose.md"
MIGRATING = TOP / "docs/tasks/migrate-from-swarm.md"
reader, host = manuallib.reader, manuallib.host
LIST = "cd /uploads; find . | sort | xargs stat -c '%n %u:%g %a %h'; cat photos/a"


class Laptop(Reader):
    def __init__(self, swarm, base, **env):
        self.checkout, self.enter = base / "shop", []
        (self.checkout / "uploads/photos").mkdir(parents=True)
        (base / "bin").mkdir()
        self.script("../bin/ssh", f'shift 2; exec {TOOL} --dir {swarm.dir} in m1 sh -c "{BIN}/$*"')
        self.env = {"PATH": f"{base}/bin:{os.environ['PATH']}", "HOME": str(base), **env}
        self.prepare("cd uploads; echo picture >photos/a; ln photos/a hard; ln -s photos/a soft; chmod 640 hard; "
                     "chown -hR 33:34 .; chmod 2750 .")

    def uploads(self):
        return self.prepare(LIST.replace("/uploads", "uploads"))


@pytest.fixture
def dockerd(tmp_path_factory):
    with running_dockerd(tmp_path_factory.mktemp("peer")) as peer:
        yield peer


def test_a_directory_fills_a_volume_before_and_after_the_first_start(swarm, mended, tmp_path):
    def assert_arrived():
        task, = swarm.wait_running("m1", "shop_web", 1)
        assert swarm.node_name(task["NodeID"]) == "w1"
        assert shoal(swarm, "m1", "exec", "shop_web", "sh", "-c", LIST) == laptop.uploads()

    laptop = Laptop(swarm, tmp_path)
    (first, shown), *later = [step for step in steps(VOLUMES) if "ssh SERVER" in step[0]]
    laptop.check(first.replace("import", "import --node w1"), shown)
    (tmp_path / "compose.yaml").write_text(
        f"services: {{web: {{image: '{IMAGE}', stop_grace_period: 0s, volumes: ['uploads:/uploads'], "
        "deploy: {update_config: {monitor: 1ms}}}}\nvolumes: {uploads: {}}")
    shoal(swarm, "m1", "stack", "deploy", "--resolve-image=never", "-c", tmp_path / "compose.yaml", "shop")
    assert_arrived()
    laptop.prepare("rm uploads/soft; echo new >uploads/photos/a")
    for command, shown in later:
        if "--node" in command:
            refused = laptop.type(command.replace("--node server2", ""))
            assert refused.returncode == 1 and "keeps it on node w1; add --node w1" in refused.stdout, refused.stdout
            assert not swarm.get("m1", "/volumes")["Volumes"]
            cut = laptop.type(command.replace("server2", "w1").replace("|", "| head -c 1024 |"))
            assert cut.returncode == 1 and "ends too early" in cut.stdout, cut.stdout
        laptop.check(command.replace("server2", "w1"), shown)
    assert_arrived()
    shoal(swarm, "m1", "stack", "rm", "shop")
    wait_for("the volume is removed", lambda: not swarm.ask("w1", "DELETE", "/volumes/shop_uploads"))


def test_owners_can_be_replaced_and_the_attributes_of_macos_are_left_out(swarm, tmp_path):
    laptop = Laptop(swarm, tmp_path)
    laptop.prepare("tar -c --owner=:1000 --group=:7 -C uploads . | ssh SERVER sudo shoal volume import owned")
    top = swarm.get("m1", "/volumes/owned")["Mountpoint"]
    assert {(st.st_uid, st.st_gid) for st in map(os.stat, (top, f"{top}/photos/a"))} == {(1000, 7)}
    with tarfile.open(tmp_path / "mac.tar", "w", format=tarfile.PAX_FORMAT) as tar:
        member = tarfile.TarInfo("./photo")
        member.pax_headers = {"LIBARCHIVE.xattr.com.apple.provenance": "AQIA", "SCHILY.xattr.com.apple.provenance": "1"}
        tar.addfile(member, io.BytesIO())
    shoal(swarm, "m1", "volume", "import", "--replace", "-i", tmp_path / "mac.tar", "owned")
    assert os.listdir(top) == ["photo"]
    shoal(swarm, "m1", "volume", "rm", "owned")


@pytest.mark.peers
def test_a_compose_project_moves_with_its_data_and_returns(swarm, dockerd, tmp_path):
    def sql(query):
        return dockerd.run("exec", "shop-db-1", "psql", "-U", "postgres", "-Atc", query).stdout.strip()

    host = Laptop(swarm, tmp_path, DOCKER_HOST=f"unix://{dockerd.sock}")
    (tmp_path / ".docker/cli-plugins").mkdir(parents=True)
    (tmp_path / ".docker/cli-plugins/docker-compose").symlink_to(outside.docker_plugin("compose"))
    sleep = 'CMD ["sh", "-c", "trap exit TERM; sleep 100000 & wait"]'
    plain = outside.root_archive(tmp_path / "plain.tar")
    postgres = outside.postgres_archive(tmp_path / "postgres.tar")
    for image, archive, changes in (("postgres:17", postgres, ['CMD ["/start"]']),
                                    ("redis:7", plain, [sleep, "VOLUME /data"]), ("shop/web:1", plain, [sleep])):
        arguments = "import", *(f"--change={change}" for change in changes), str(archive), image
        dockerd.docker(*arguments)
        if not image.startswith("shop/"):  # instead of a registry
            shoal(swarm, "m1", *arguments)
    for name, text in zip(("compose.yaml", "stack.yaml"), blocks(COMPOSE, "yaml")):
        (host.checkout / name).write_text(text)
    host.prepare("docker compose up --detach")
    wait_for("the database", lambda: sql("SELECT 1") == "1", 120, every=0.5)
    sql("CREATE TABLE orders AS SELECT generate_series(1, 1000) AS id")
    dockerd.docker("exec", "shop-queue-1", "sh", "-c", "echo job >/data/jobs")

    for command, shown in steps(COMPOSE):
        if "SELECT" in command:
            wait_for("the database has started", lambda c=command: host.type(c).returncode == 0, 90, every=0.5)
            assert shoal(swarm, "m1", "exec", "shop_web", "sh", "-c", LIST) == host.uploads()
            assert shoal(swarm, "m1", "exec", "shop_queue", "cat", "/data/jobs") == "job"
        host.check(command, shown)
    wait_for("the old database", lambda: sql("SELECT count(*) FROM orders") == "1000", 120, every=0.5)
    subprocess.run(["docker", "compose", "down", "--volumes"], cwd=host.checkout, env=host.env, timeout=120, check=True)


@pytest.mark.peers
@pytest.mark.skipif(not (shutil.which("dockerd") and shutil.which("docker")), reason="needs dockerd")
def test_migrating_from_swarm(host):
    page = MIGRATING
    (host.checkout / "stack.yml").write_text(blocks(page, "yaml")[0])
    host.enter += ["env", "DOCKER_HOST=unix:///run/docker.sock"]
    host.prepare(f"""
        echo '{{}}' >dockerd.json
        setsid dockerd --config-file dockerd.json --host "$DOCKER_HOST" --cgroup-parent {cgroup_of(host)}/docker \\
            --exec-opt native.cgroupdriver=cgroupfs >dockerd.log 2>&1 &""")
    wait_for("dockerd", lambda: host.type("docker version").returncode == 0, 90,
             show=(host.checkout / "dockerd.log").read_text)
    host.prepare("""
        deploy/mkimage shop/web:1 web.tar sh -c 'trap exit TERM; httpd -f -h /var/www & wait'
        docker load --input web.tar
        docker swarm init --advertise-addr eth0
        printf s3cret | docker secret create db_password -
        printf 'a\\nb' | docker config create site_config -
        docker stack deploy --resolve-image never --compose-file stack.yml shop""")
    write = "docker exec $(docker ps --quiet) sh -c 'echo Welcome to the shop >/var/www/index.html'"
    wait_for("Docker's task", lambda: host.type(write).returncode == 0, 90, every=0.5,
             show=lambda: host.type("docker service ps --no-trunc shop_web").stdout)
    for command, shown in steps(page):
        host.check(command, shown.replace("server1", "node1"))
    assert host.prepare("shoal exec shop_web.1 cat /run/secrets/db_password /site_config") == "s3creta\nb"
