"""The soak's steps for services, stacks, overlay networks, the proxy, access control and monitoring."""

import base64
import json
import socket

from fakeregistry import MANIFEST, layer_tar
from followlib import NEVER, compose, served
from proxylib import fetch, wait_served
from repositorylib import Repository, snapshots
from soaklib import LONG_LIVED, PREFIX, SECOND, SITE, WAIT_S, eventually, step
from swarmimages import REPOSITORY
from swarmlib import IMAGE
from tokenlib import Client, token, wait_closed
from trafficlib import host, node_address, run

STACK = """
services:
  db:
    image: %(image)s
    init: true
    secrets: [key]
    configs: [settings]
    healthcheck: {test: [CMD, cat, /run/secrets/key], interval: 1s, timeout: 2m}
    deploy: {update_config: {monitor: 1s}}
  web:
    image: %(image)s
    init: true
    depends_on: {db: {condition: service_healthy}}
secrets: {key: {file: key, labels: {shoal.rotate: "true"}}}
configs: {settings: {file: settings}}
""" % {"image": IMAGE}
PREVIEW = json.dumps({"volumes": {"data": {}}, "services": {"db": {
    "image": IMAGE, "init": True, "volumes": ["data:/data"],
    "deploy": {"placement": {"constraints": ["node.hostname==w1"]}}}}})


def wait_deployment(swarm, service, state):
    eventually(f"the deployment of {service} is {state}",
               lambda: swarm.get("m1", f"/services/{service}")["Deployment"]["State"] == state,
               show=lambda: swarm.get("m1", f"/services/{service}")["Deployment"])


@step("Replicated and global services", "updates and rollbacks", "Plans", "canaries", "readiness", "version history")
def update(swarm):
    def change(spec):
        spec["TaskTemplate"]["ContainerSpec"].update(Env=[f"VERSION={swarm.name()}"], Labels={"shoal.ready.tcp": "80"},
                                                     Healthcheck={"Interval": SECOND})
        spec.update(Labels={"shoal.canary": "1"}, RollbackConfig=spec["UpdateConfig"])

    swarm.update("m2", "/services/app", change)
    wait_deployment(swarm, "app", "holding")
    service = swarm.get("m1", "/services/app")
    swarm.post("m1", "/plan", {"Services": [service["Spec"]]})
    if swarm.alternate("update", True, True, False):
        swarm.post("m2", "/services/app/promote")
    else:
        swarm.shoal("m1", "service", "rollback", "--detach", "app")
    wait_deployment(swarm, "app", "succeeded")
    swarm.read("m2", "/services/app/history")


@step("Compose files", "depends_on", "health checks", "secrets and configs", "quotas", "a stack's logs", every=2)
def stack(swarm):
    name, via = swarm.name(), swarm.alternate("stack", "m1", "m1", "m2")
    swarm.raw(via, "PUT", f"/quotas/{name}", {"Tasks": 8})
    for key in "first", "second":
        swarm.raw(via, "PUT", f"/stacks/{name}?resolve-image=never",
                  {"ComposeFiles": ["stack.yml"], "Files": {"stack.yml": STACK, "key": key, "settings": name}})
        wait_deployment(swarm, f"{name}_db", "succeeded")
    swarm.wait_tasks(f"{name}_web", 1)
    swarm.read(via, f"/stacks/{name}", f"/stacks/{name}/versions", f"/quotas/{name}")
    with swarm.stream(via, "GET", f"/stacks/{name}/logs?stdout=1&follow=1"):
        swarm.raw(via, "GET", f"/stacks/{name}/logs?stdout=1")


@step("following a git branch", every=3)
def follow(swarm):
    name = swarm.name()
    with served(swarm, swarm.base / name, name=name) as shop:
        shop.via = swarm.alternate("follow", "m1", "m2")
        shop.follow(NEVER)
        shop.push({"compose.yaml": "services: ["}, status=1)
        shop.push(compose(2))
        with shop.server.holding(b"want ") as fetching:
            shop.repository.commit(compose(3))
            shop.shoal("stack", "poll", "--detach", name)
            fetching()
            shop.shoal("stack", "unfollow", name)


@step("shipped files", every=3)
def shipped_files(swarm):
    # Unused files stay for a while, so new ones in each round would look like a leak.
    name, via = f"{PREFIX}site", swarm.alternate("shipped files", "m1", "m2")
    web = {"image": IMAGE, "command": ["sleep", "1000"], "stop_grace_period": "0s", "volumes": ["./site:/www:ro"]}
    swarm.raw(via, "PUT", f"/stacks/{name}?resolve-image=never",
              {"Files": {"compose.yaml": json.dumps({"services": {"web": web}}), "site/index.html": name}})
    swarm.wait_tasks(f"{name}_web", 1)
    swarm.raw(via, "DELETE", f"/stacks/{name}")


@step("previews that expire", every=2)
def expiry(swarm):
    def deploy(lifetime):
        swarm.raw(via, "PUT", f"/stacks/{name}?resolve-image=never&expires={lifetime}&expire-volumes",
                  {"Files": {"compose.yaml": PREVIEW}})

    name, via = swarm.name(), swarm.alternate("expiry", "m1", "m2")
    deploy("1h")
    swarm.wait_tasks(f"{name}_db", 1)
    deploy("1s")
    eventually("the volume is deleted", lambda: not swarm.get("w1", "/volumes", name=name)["Volumes"])


@step("logs of removed tasks")
def removed_logs(swarm):
    via = swarm.alternate("removed logs", "m1", "m2")
    name = swarm.create_service(command="echo kept; exec sleep 1000", on="w1")
    swarm.wait_tasks(name, 1)
    eventually("its line", lambda: b"kept" in swarm.raw("m1", "GET", f"/services/{name}/logs?stdout=1"))
    swarm.raw("m1", "DELETE", f"/services/{name}")
    eventually("its container is removed",
               lambda: name not in json.dumps(swarm.containers("w1", everything=True)))
    assert b"kept" in swarm.raw(via, "GET", f"/services/{name}/logs?stdout=1&removed=1")


@step("port-forward")
def port_forward(swarm):
    via = swarm.alternate("port-forward", "m1", "m2")
    for service in "site", "app":
        with socket.socket(socket.AF_UNIX) as client:
            client.settimeout(WAIT_S)
            client.connect(str(swarm.socket(via)))
            client.sendall(f"POST /tasks/{service}/forward?port=80 HTTP/1.1\r\nHost: shoal\r\n"
                           "Connection: Upgrade\r\nUpgrade: tcp\r\n\r\n".encode())
            assert client.recv(4096).startswith(b"HTTP/1.1 101")
            if service == "site":  # The other connection is abandoned.
                client.sendall(b"GET / HTTP/1.0\r\n\r\n")
                client.shutdown(socket.SHUT_WR)
                assert b"HTTP/1." in b"".join(iter(lambda: client.recv(4096), b""))


@step("built and deployed without a registry", "transfer between nodes", "garbage collection")
def image_distribution(swarm):
    """Only garbage collection removes the copies on w1, and it keeps a copy that has lost its original."""
    copies = {found["Id"] for found in swarm.get("w1", "/images/json?all=1")}
    for original in swarm.get("m1", "/images/json", reference="built/*"):
        if original["Id"] not in copies:
            swarm.raw("m1", "DELETE", f"/images/{original['Id']}")
    image = f"built/{swarm.name()}:1"
    dockerfile = f"FROM {IMAGE}\nRUN echo {image}; head -c 200000 /dev/urandom >/data\n"
    swarm.raw("m1", "POST", f"/build?t={image}", layer_tar("Dockerfile", dockerfile.encode()))
    swarm.wait_tasks(swarm.create_service(on="w1", Image=image), 1)
    swarm.wait_state(swarm.create_service(on="m1", Image=f"{REPOSITORY}:{swarm.name()}",
                                          task={"RestartPolicy": {"Condition": "none"}}), "rejected")


@step("jobs", "scheduled jobs", every=2)
def jobs(swarm):
    swarm.wait_state(swarm.create_service(mode={"GlobalJob": {}}, command="true", on="m2"), "complete")
    assert "once" in swarm.shoal("m1", "service", "run", "--entrypoint", "echo", "app", "once")
    swarm.wait_state("cron", "complete")


@step("autoscaling", "rebalancing, sticky placement, GPUs and devices", every=3)
def placement(swarm):
    scaled = swarm.create_service(labels={"shoal.autoscale.max": "2", "shoal.autoscale.memory": "1k"})
    reserved = {"Reservations": {"GenericResources": [{"DiscreteResourceSpec": {"Kind": "SSD", "Value": 1}}]}}
    sticky = swarm.create_service(on="w1", task={"Resources": reserved},
                                  Labels={"shoal.devices": "/dev/zero:/dev/disk"},
                                  Mounts=[{"Type": "volume", "Source": swarm.name(), "Target": "/data"}])
    swarm.wait_tasks(sticky, 1)
    swarm.wait_tasks(scaled, 2)
    swarm.post("m1", f"/services/{scaled}/rebalance")
    swarm.read("m2", f"/services/{scaled}/autoscale")


@step("Backups to S3, SFTP, REST or a path", "standby copies with manual or automatic failover", "moves", every=6)
def data(swarm):
    def slot():
        return swarm.get("m1", f"/slots?service={name}&consistent=1")[0]

    name = swarm.name()
    (swarm.base / name).mkdir()
    Repository(swarm.base / name).create().enable(swarm)
    swarm.shoal("m1", "swarm", "update", "--standby", "1s", "--standby-failover", "auto")
    stable = [f"node.hostname!={node}" for node in swarm.nodes if node not in LONG_LIVED]
    swarm.create_service(name, {"Replicated": {"Replicas": 1}}, "date >/data/started; exec sleep 1000000",
                         task={"Placement": {"Constraints": stable}},
                         Mounts=[{"Type": "volume", "Source": name, "Target": "/data"}])
    swarm.wait_tasks(name, 1)
    eventually("a backup without a label", lambda: snapshots(swarm, "m1", name), show=slot)
    for command in ("backup run", "backup restore", "service move", "service failover --force --yes"):
        eventually("a standby copy", lambda: slot().get("Standby", {}).get("TakenAt"), show=slot)
        swarm.shoal("m1", *command.split(), name)
    swarm.shoal("m1", "swarm", "update", "--standby", "off", "--standby-failover", "manual")
    eventually("the end of the standby", lambda: not {"Standby", "Leftovers"} & set(slot()), show=slot)
    swarm.shoal("m1", "backup", "disable")


@step("Overlays and virtual IPs", "published ports", "the ingress network", "network policy", "encryption", "DNS",
      "tracing", "exec and cp in any task", every=2)
def overlay(swarm):
    network, client = swarm.name(), swarm.name()
    options = {"encrypted": "", "shoal.key-period": "3s"} if swarm.encrypts else {}
    swarm.post("m1", "/networks/create", {"Name": network, "Driver": "overlay", "EnableIPv6": True, "Options": options})
    server = swarm.create_service(on="m1", networks=[network], labels={"shoal.allow-from": client}, Hostname="server")
    swarm.create_service(client, on="w1", networks=[network, "back"], port=0)
    swarm.wait_tasks(server, 1)
    task = f"/tasks/{swarm.wait_tasks(client, 1)[0]['ID']}"
    eventually("a response over the overlay",
               lambda: b"server" in swarm.execute("m2", task, f"timeout 5 wget -qO- http://{server}"))
    swarm.raw("m2", "GET", f"{task}/archive?path=/etc")
    port = swarm.get("m1", f"/services/{client}")["Endpoint"]["Ports"][0]["PublishedPort"]
    for node in LONG_LIVED:
        eventually(f"a response through {node}", lambda: swarm.http_get("hub", node_address(node), port))
    swarm.run_container("w1", f"nslookup {swarm.name()}.example.com; nslookup -type=a tasks.site.", NetworkMode="back")
    swarm.post("m1", "/networks/trace?target=site:80")


@step("private defaults", every=3)
def private_default(swarm):
    swarm.update("m1", "/swarm", {"ServiceDefaults": {"PublishOn": "127.0.0.1"}})
    swarm.update("m1", "/swarm", {"ServiceDefaults": {}})


@step("host firewalls", every=3)
def host_firewall(swarm):
    run(host(swarm, "w1"), "nft", "table inet mine { chain input { type filter hook input priority 0; "
        "tcp dport 9 drop; }; }")
    try:
        eventually("w1 has a firewall", lambda: swarm.get("w1", "/info").get("HostFirewall"))
        made = swarm.ask("w1", "POST", "/containers/create",
                         {"Image": IMAGE, "HostConfig": {"PortBindings": {"80/tcp": [{"HostPort": "9"}]}}})
        swarm.ask("w1", "DELETE", f"/containers/{made['Id']}")
        assert "closes port 9/tcp" in str(made["Warnings"])
    finally:
        run(host(swarm, "w1"), "nft", "delete table inet mine")


@step("following a tag", every=3)
def followed_tag(swarm):
    tag = swarm.name()

    def push():
        return f"{REPOSITORY}:{tag}@{swarm.registry.document({'name': swarm.name()}, MANIFEST, tag)['digest']}"

    def image():
        return swarm.get("m1", f"/services/{service}")["Spec"]["TaskTemplate"]["ContainerSpec"]["Image"]

    service = swarm.create_service(mode={"ReplicatedJob": {}}, Image=push(), labels={
        "shoal.cron": "@yearly", "shoal.image.follow": "update", "shoal.image.follow.interval": "1s"})
    moved = push()
    eventually("the new digest", lambda: image() == moved)


@step("Routes from labels on every node", "certificates from Let's Encrypt, a local CA or a secret", "HTTP/2",
      "an access log", "headers, compression and rate limits", "maintenance pages", every=3)
def proxy(swarm):
    secret = swarm.name()
    own, local = f"{secret}.example.com", "app.localhost"  # An unused local certificate is kept for a day.
    pem = b"".join(file.read_bytes() for file in swarm.issuer.ca.sign("site", f"subjectAltName=DNS:{own}"))
    swarm.post("m1", "/secrets/create", {"Name": secret, "Data": base64.b64encode(pem).decode()})
    settings = swarm.get("m1", "/proxy")
    swarm.post("m1", "/proxy", {**settings, "Certificates": [secret]})
    try:
        service = swarm.create_service(labels={
            "shoal.http.host": own, "shoal.http.port": "80", "shoal.http.local.host": local,
            "shoal.http.local.port": "80", "shoal.http.local.header.X-Frame-Options": "DENY",
            "shoal.http.local.compress": "true", "shoal.http.local.rate": "1000/s"})
        swarm.wait_tasks(service, 1)
        wait_served(swarm, "w1", own, ca=swarm.issuer.ca.pem.read_text())
        wait_served(swarm, "w1", local)
        swarm.shoal("m2", "proxy", "pause", service)
        swarm.shoal("m1", "proxy", "resume", service)
        with swarm.stream("m2", "GET", "/proxy/logs?follow=1&tail=5"):
            eventually("the request is logged", lambda: own.encode() in swarm.raw("m1", "GET", "/proxy/logs?tail=20"))
    finally:
        swarm.post("m1", "/proxy", {**settings, "Certificates": []})
    # This certificate is valid for only minutes, so it must be renewed throughout the run.
    eventually("a valid certificate", lambda: fetch(swarm, "w1", SITE, ca=swarm.acme.root.read_text()), passing=OSError)
    run(host(swarm, "hub"), "curl", "-sk", "--http2", "--noproxy", "*", "--max-time", str(WAIT_S),
        "--resolve", f"{SITE}:443:{node_address('w1')}", f"https://{SITE}/")


@step("tunnels", every=3)
def trusted_service(swarm):
    tunnel, settings = swarm.create_service(on="w1", networks=["back"]), swarm.get("m1", "/proxy")
    swarm.post("m1", "/proxy", {**settings, "Frontend": {"TrustedServices": [tunnel]}})
    try:
        swarm.wait_tasks(tunnel, 1)
        assert swarm.get("m1", "/proxy")["Frontend"]["TrustedServices"][0].startswith(f"{tunnel}=")
    finally:
        swarm.post("m1", "/proxy", {**settings, "Frontend": {}})


@step("TLS", "tokens", "roles, stacks and grants", "OIDC for CI", "an audit log", "A web UI")
def access(swarm):
    name, via = swarm.name(), swarm.alternate("access", "m1", "m2")
    client = Client(swarm, token(swarm, name, "deploy", via, Stacks=[name], Grants=["exec"]))
    for path, status in ("/services", 200), ("/swarm/unlockkey", 403), ("/services/site", 404), ("/ui/", 200):
        assert client.ask(via, path=path).status == status, path
    assert Client(swarm, "wrong").ask(via).status == 401
    swarm.post(via, f"/tokens/{name}/certificate", {"CSR": (swarm.issuer.ca.root / "issuer.csr").read_text()})
    swarm.raw(via, "PUT", f"/oidc/rules/{name}", swarm.issuer.rule())
    exchanged = Client(swarm, swarm.issuer.token()).ask(via, "POST", f"/oidc/rules/{name}/token")
    assert exchanged.status == 201, exchanged
    events = Client(swarm, json.loads(exchanged.body)["Token"]).stream(via, "GET", "/events")
    swarm.raw(via, "DELETE", f"/oidc/rules/{name}")
    wait_closed({"events": events})
    assert name.encode() in swarm.raw(via, "GET", "/audit?tail=100")


@step("single sign-on", "removing people")
def sign_in(swarm):
    name, via, verifier = swarm.name(), swarm.alternate("sign-in", "m1", "m2"), "v" * 43
    swarm.raw(via, "PUT", f"/oidc/rules/{name}", swarm.provider.rule())
    path = swarm.provider.login_path(lambda path: Client(swarm).ask(via, path=path).body, verifier)
    issued = Client(swarm, verifier).ask(via, "POST", path)
    assert issued.status == 201, issued
    assert Client(swarm, json.loads(issued.body)["Token"]).ask(via, "POST", "/oidc/logout").status == 204
    path = swarm.provider.login_path(lambda path: Client(swarm).ask(via, path=path).body, verifier)
    person = json.loads(Client(swarm, verifier).ask(via, "POST", path).body)["Person"]["ID"]
    assert person.encode() in swarm.raw(via, "GET", "/people")
    swarm.raw(via, "DELETE", f"/people/{person}")
    swarm.raw(via, "POST", f"/people/{person}/readmit")
    swarm.raw(via, "DELETE", f"/oidc/rules/{name}")


@step("Prometheus metrics with the names of dockerd and cAdvisor", "service stats and node stats",
      "a week of history")
def monitoring(swarm):
    for via in "m1", "m2":
        assert any(name.startswith("container_") for name in swarm.metrics(via))
        with swarm.stream(via, "GET", "/watch"), swarm.stream(via, "GET", "/services/site/logs?follow=1&stdout=1"):
            swarm.read(via, "/info", "/problems", "/usage/nodes", "/usage/services/site", "/usage/tasks", "/tasks",
                       "/proxy/routes", "/nodes/w1/df", "/services/crashing/logs?stdout=1&tail=5",
                       "/services/crashing/logs/search?q=2999", "/usage/services/crashing/history",
                       "/usage/nodes/w1/history", "/usage/history?kind=services", "/usage/history?kind=routes")


@step("node impact")
def node_impact(swarm):
    for via in "m1", "m2":
        swarm.read(via, "/impact", "/nodes/w1/impact")
