"""Docker Compose 2.26 and the newest release run an application of PostgreSQL, Redis and nginx."""

import json
import os
import shutil
import subprocess

import needs
import outside
import pytest
from bridgelib import HOST
from waiting import wait_for

pytestmark = [*needs.ENGINE, pytest.mark.peers]

APPLICATION = """
name: shop
services:
  db:
    image: postgres:test
    command: /start
    volumes: [data:/var/lib/postgresql/data]
    networks: [back]
    shm_size: 128m
    stop_signal: SIGINT
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1, -U, postgres], interval: 300ms, retries: 300}
  schema:
    image: postgres:test
    command: [psql, -h, db, -U, postgres, -c, "create table if not exists orders (item text)"]
    networks: [back]
    depends_on: {db: {condition: service_healthy}}
  cache:
    image: redis:test
    command: [sh, -c, 'exec redis-server --save "" --requirepass "$$(cat /run/secrets/password)"']
    networks: [back]
    secrets: [password]
    ipc: shareable
    volumes: [/scratch]
    logging: {driver: local, options: {max-size: 1m}}
  web:
    image: nginx:test
    command: [nginx, -e, stderr, -c, /etc/web.conf]
    ports: ["8080:80"]
    networks: [front, back]
    configs: [{source: web, target: /etc/web.conf}]
    depends_on:
      schema: {condition: service_completed_successfully}
      cache: {condition: service_started}
  debug:
    image: redis:test
    command: [sleep, "1000"]
    profiles: [debug]
    stop_signal: SIGKILL
    pid: service:cache
    ipc: service:cache
    network_mode: service:cache
    volumes_from: [cache]
configs:
  web:
    content: |
      daemon off;
      pid /tmp/pid;
      events {}
      http { access_log /dev/stdout; server { listen 80; root /tmp; location = / { return 200 "${GREETING}"; } } }
secrets:
  password: {environment: PASSWORD}
volumes:
  data:
networks:
  front:
  back: {internal: true}
"""


@pytest.fixture(scope="module")
def images(daemon, tmp_path_factory):
    directory = tmp_path_factory.mktemp("images")
    redis = [outside.debian_program("redis-server", name) for name in ("redis-server", "redis-cli")]
    archives = {
        "postgres": outside.postgres_archive(directory / "postgres.tar"),
        "redis": outside.root_archive(directory / "redis.tar", redis),
        "nginx": outside.root_archive(directory / "nginx.tar", [outside.debian_program("nginx-light", "nginx")],
                                      files={"var/lib/nginx/.keep": ""}),
    }
    for name, archive in archives.items():
        daemon.docker("import", str(archive), f"{name}:test")
        archive.unlink()


@pytest.fixture(params=["2.26", "newest"])
def compose(request, daemon, images, tmp_path):
    program = (shutil.which("docker-compose", path=outside.docker_26()) if request.param == "2.26"
               else outside.conda_program("docker-compose", "docker-compose"))
    (tmp_path / "compose.yaml").write_text(APPLICATION)

    def run(*args, greeting="hello"):
        env = {"PATH": os.environ["PATH"], "HOME": str(tmp_path), "DOCKER_HOST": f"unix://{daemon.sock}",
               "GREETING": greeting, "PASSWORD": "sesame"}
        done = subprocess.run([program, *args], cwd=tmp_path, env=env, stdin=subprocess.DEVNULL, capture_output=True,
                              text=True, timeout=180, check=False)
        assert done.returncode == 0, (args, done.stdout, done.stderr)
        return done.stdout.strip()

    yield run
    run("--profile", "debug", "down", "--volumes")
    daemon.docker("volume", "prune", "-f")  # anonymous volumes of an earlier `down`
    assert daemon.docker("ps", "-aq") == daemon.docker("volume", "ls", "-q") == ""


def test_an_application_through_its_life(site, compose, tmp_path):
    def page(path=""):
        return site.far.sh(f"busybox wget -Y off -qO- http://{HOST[4]}:8080/{path} || true")

    def sql(text):
        return compose("exec", "-T", "db", "psql", "-U", "postgres", "-Atc", text)

    def running():
        rows = map(json.loads, compose("ps", "--format", "json").splitlines())
        return {row["Service"]: row["ID"] for row in rows}

    compose("up", "-d", "--pull", "never")
    wait_for("nginx answers", lambda: page() == "hello", show=lambda: compose("logs"))
    sql("insert into orders values ('tea')")
    assert compose("run", "--rm", "-T", "cache", "redis-cli", "-h", "cache", "-a", "sesame", "ping") == "PONG"
    assert "Ready to accept connections" in compose("logs", "cache")
    assert compose("port", "web", "80").endswith(":8080")
    assert "nginx" in compose("top", "web") and "postgres" in compose("images")

    (tmp_path / "note").write_text("copied")
    compose("cp", "note", "web:/tmp/note")
    compose("cp", "web:/etc/web.conf", "back.conf")
    assert page("note") == "copied" and '"hello"' in (tmp_path / "back.conf").read_text()

    before = running()
    compose("up", "-d")
    assert running() == before and set(before) == {"db", "cache", "web"}

    compose("--profile", "debug", "up", "-d", "debug")
    compose("exec", "-T", "cache", "touch", "/scratch/file", "/dev/shm/file")
    assert compose("exec", "-T", "debug", "sh", "-c", "cat /proc/1/comm /scratch/file /dev/shm/file") == "redis-server"
    compose("rm", "-sf", "debug")

    compose("pause", "web")
    compose("unpause", "web")
    compose("restart", "cache")
    compose("down")
    compose("up", "-d", "--wait", "db")
    assert sql("select item from orders") == "tea"
    compose("up", "-d", greeting="again")
    wait_for("nginx answers again", lambda: page() == "again")
