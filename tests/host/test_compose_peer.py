"""A container sees the same in a stack as under Compose: variables, mounts, names, its user and its limits."""

import needs
import pytest
from composepeerlib import differences, views

pytestmark = [*needs.ENGINE, pytest.mark.slow, pytest.mark.peers]

FILES = {
    "compose.yaml": """
services:
  web:
    image: web
    container_name: front
    hostname: www
    user: "1500:1600"
    group_add: ["7"]
    working_dir: /srv
    env_file: app.env
    environment: {URL: "db://${PASSWORD}@db", EMPTY: "", FROM_SHELL: null, PRICE: "$$5"}
    links: ["db:database"]
    networks: [front, back]
    extra_hosts: ["printer:127.0.0.9"]
    volumes: ["./site:/srv/site:ro", "./app.env:/etc/app.env:ro", "uploads:/srv/uploads"]
    tmpfs: ["/cache:uid=1500,gid=1600,mode=700,size=1m"]
    read_only: true
    cap_drop: [ALL]
    security_opt: [no-new-privileges]
    mem_limit: 64Mi
    cpus: 0.5
    pids_limit: 100
    ulimits: {nofile: 2000, core: {soft: 1000, hard: 2000}}  # runc sometimes raises the soft limit of nofile
    expose: [80]
  db:
    image: db
    container_name: my-postgres
    networks: {back: {aliases: [primary]}}
    volumes: ["data:/var/lib/db"]
    shm_size: 128m
    secrets: [key]
  proxy:
    image: proxy
    networks: [front]
    volumes: ["uploads:/uploads:ro"]
networks: {front: {driver: bridge}, back: {internal: true}}
volumes: {data: {}, uploads: {}}
secrets: {key: {file: app.env}}
""",
    ".env": "PASSWORD='s3cret #1'\n",
    "app.env": 'MODE=production\nGREETING="two words"\n',
    "site/index.html": "home\n",
}


def test_containers_see_the_same_as_under_compose(swarm, dockerd, tmp_path):
    for name, text in FILES.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)
    theirs, ours = views(dockerd, swarm, tmp_path / "compose.yaml", "shop", {"FROM_SHELL": "yes"})
    assert {"name database", "name my-postgres", "name primary", "name printer"} <= set(ours["web"])
    assert "name front" in ours["proxy"] and "name db" not in ours["proxy"]
    assert ours["web"]["content /cache"].startswith("directory 1500:1600 700")
    found = differences(theirs, ours)
    # Compose binds a secret's file as it is, whereas a swarm's secret has the mode 0444.
    assert [value.split()[3] for value in found.pop("db: content /run/secrets/key")] == ["644", "444"]
    # The alias of a link is known on the whole network.
    assert found == {"db: name database": (None, "resolves")}
