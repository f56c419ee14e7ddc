"""API tokens on three managers that serve TLS with certificates from the swarm."""

import contextlib
import json
import os
import shutil
import ssl
import subprocess
import time
from pathlib import Path

import outside
import pytest
import sanitizers
from faultlib import paused
from swarmlib import IMAGE, Refused
from tokenlib import LISTEN, PORT, Client, answer_of, is_closed, shoal, token, wait_closed
from trafficlib import dial, host, node_address, run
from waiting import assert_stays, let_pass, wait_for

pytestmark = pytest.mark.swarm(3, 0, LISTEN, "--tls-swarm", "--tls-san=api.example.test", "--debug")
UPGRADE = {"Connection": "Upgrade", "Upgrade": "tcp"}


@pytest.fixture(autouse=True)
def serving(swarm):
    for node in swarm.managers:
        Client(swarm).wait_status(node, 401)


def followers(swarm):
    leader = swarm.leader()
    return [node for node in swarm.managers if node != leader]


def both_forms(swarm, name, directory, *options):
    secret = shoal(swarm, "m1", "token", "create", name, "--cert-dir", directory, *(options or ["--role=admin"]))
    return Client(swarm, secret), Client(swarm, certs=directory)


def remote(swarm, *argv, **variables):
    """Runs a client on a host that is not a node."""
    inherited = {k: v for k, v in os.environ.items() if not k.startswith("DOCKER_") and not k.lower().endswith("proxy")
                 and not k.endswith("CA_BUNDLE")}
    done = subprocess.run(["nsenter", f"--net={host(swarm, 'hub')}", *map(str, argv)], text=True, timeout=120,
                          env={**inherited, **{k: str(v) for k, v in variables.items()}}, check=False,
                          stdin=subprocess.DEVNULL, capture_output=True)
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_every_manager_accepts_a_new_token_at_once(swarm, tmp_path):
    for client in both_forms(swarm, "both", tmp_path, "--role=read"):
        for node in swarm.managers:
            assert client.ask(node, path="/services").status == 200
            refused = client.ask(node, path="/tokens")
            assert refused.status == 403 and "needs the role admin; token both has the role read" in refused.body
    client = Client(swarm)
    for n, node in enumerate(followers(swarm) * 3):
        with client.connect(node) as sock:
            client.send(sock, "GET", "/nodes", Authorization=f"bearer {token(swarm, f'new{n}', via=swarm.leader())}")
            assert answer_of(sock).status == 200


@pytest.mark.slow
def test_narrowing_closes_streams_and_widening_does_not(swarm, tmp_path):
    swarm.ask("m1", "POST", "/configs/create",
              {"Name": "wiki_conf", "Data": "eA==", "Labels": {"com.docker.stack.namespace": "wiki"}})
    clients = both_forms(swarm, "edited", tmp_path, "--role=deploy", "--stack=pr-*")
    pairs = [(client, node) for client in clients for node in swarm.managers]
    for change, status in ("--stack-add=wiki", 200), ("--stack-rm=wiki", 404), ("--stack-add=wi*", 200):
        streams = {(client, node): client.stream(node, "GET", "/events") for client, node in pairs}
        shoal(swarm, followers(swarm)[0], "token", "update", "edited", change)
        for client, node in pairs:
            client.wait_status(node, status, "/configs/wiki_conf")
        if status == 404:
            wait_closed(streams)
            continue
        assert_stays("the streams are open", lambda streams=streams: not any(map(is_closed, streams.values())), 1.5)
        for stream in streams.values():
            stream.close()


@pytest.mark.slow
def test_a_new_expiry_also_applies_to_certificates(swarm, tmp_path):
    clients = both_forms(swarm, "renewed", tmp_path, "--role=read", "--expires=10s")
    shoal(swarm, "m1", "token", "update", "renewed", "--expires=never")
    let_pass(11, "the certificate's own expiry")
    streams = {client: client.stream("m2", "GET", "/events") for client in clients}
    shoal(swarm, "m1", "token", "update", "renewed", "--expires=1ms")
    wait_closed(streams)


@pytest.mark.slow
def test_the_last_use_reaches_every_manager_with_one_write_a_minute(swarm):
    secret, unused = token(swarm, "used", "read"), token(swarm, "unused", "read")
    client, follower = Client(swarm, secret), followers(swarm)[0]

    def last_use(node="m1"):
        return swarm.get(node, "/tokens/used?consistent=1").get("LastUsedAt")

    assert Client(swarm, unused[:-8] + "a" * 8).ask(follower).status == 401
    with client.stream(follower, "GET", "/events"):
        first = wait_for("the first use", last_use)
        assert all(map(last_use, swarm.managers))
        wait_for("the open stream counts after LIMIT_TOKEN_USE_MS", lambda: last_use() != first, 120, every=0.5)
    second = last_use()
    assert_stays("requests write nothing", lambda: client.ask(follower).status == 200 and last_use() == second, 3)
    shown = dict(line.split(" ", 1) for line in
                 shoal(swarm, "m1", "token", "ls", "--format={{.Name}} {{.LastUsed}}").splitlines())
    assert shown["unused"] == "-" and shown["used"].endswith(" ago")


@pytest.mark.slow
def test_bad_credentials_all_look_alike(swarm, tmp_path):
    good = token(swarm, "good")
    revoked = both_forms(swarm, "revoked", tmp_path / "revoked")
    shoal(swarm, "m1", "token", "rm", "revoked")
    expired = Client(swarm, token(swarm, "expired", ExpiresIn=1))
    node_files = tmp_path / "node"
    node_files.mkdir()
    for name in ("cert.pem", "key.pem"):
        shutil.copy(swarm.dir / "m1/data/swarm/identity.pem", node_files / name)
    clients = [Client(swarm), Client(swarm, ""), Client(swarm, good[:-1]), Client(swarm, good[:-4] + "abcd"), expired,
               *revoked, Client(swarm, good, tmp_path / "revoked"), Client(swarm, certs=node_files)]
    for node in (swarm.leader(), followers(swarm)[0]):
        revoked[0].wait_status(node, 401)
        answers = [client.ask(node) for client in clients]
        answers += [expired.ask(node, path=path) for path in ("/nothing", "/v9.9/info", "/plugins/x/json")]
        assert all(answer == answers[0] for answer in answers), answers
        assert answers[0].status == 401 and answers[0].headers["WWW-Authenticate"] == "Bearer"
        assert not {"Server", "Api-Version", "Ostype"} & set(answers[0].headers)
    listed = {t["Spec"]["Name"]: t["Expired"] for t in swarm.get(swarm.leader(), "/tokens")}
    assert (listed["expired"], listed["good"]) == (True, False)


def streams_of(client, swarm, node, service, container):
    task, = swarm.tasks(node, service)
    command = {"Cmd": ["cat"], "AttachStdin": True, "AttachStdout": True}
    execution = json.loads(client.ask(node, "POST", f"/tasks/{task['ID']}/exec", command).body)["Id"]
    found = {
        "idle": client.stream(node, "GET", "/_ping"),
        "events": client.stream(node, "GET", "/events"),
        "watch": client.stream(node, "GET", "/watch"),
        "service logs": client.stream(node, "GET", f"/services/{service}/logs?follow=1&stdout=1"),
        "exec": client.stream(node, "POST", f"/exec/{execution}/start", {}, **UPGRADE),
        "build": client.stream(node, "POST", "/grpc", Connection="Upgrade", Upgrade="h2c"),
    }
    if container[0] == node:
        found["logs"] = client.stream(node, "GET", f"/containers/{container[1]}/logs?follow=1&stdout=1")
        found["attach"] = client.stream(node, "POST", f"/containers/{container[1]}/attach?stream=1&stdout=1", **UPGRADE)
    return found


def test_revocation_closes_streams_on_every_manager(swarm, tmp_path):
    service = swarm.service("m1", "streamed", 1)
    task, = swarm.wait_running("m1", service, 1)
    container = swarm.node_name(task["NodeID"]), task["Status"]["ContainerStatus"]["ContainerID"]
    clients, other = both_forms(swarm, "streams", tmp_path), Client(swarm, token(swarm, "bystander"))
    doomed, kept = {}, []
    for n, node in enumerate(swarm.managers):
        swarm.wait_running(node, service, 1)
        found = streams_of(clients[n % 2], swarm, node, service, container)
        doomed.update({f"{name} on {node}": sock for name, sock in found.items()})
        kept.append(other.stream(node, "GET", "/events"))
    assert not [name for name, sock in doomed.items() if is_closed(sock)]
    assert clients[0].ask(followers(swarm)[0], "DELETE", "/tokens/streams").status == 204
    wait_closed(doomed)
    for sock in kept:
        with sock:
            assert not is_closed(sock)
    swarm.ask("m1", "DELETE", f"/services/{service}")


@pytest.mark.slow
def test_expiry_closes_streams(swarm):
    def opened():
        client = Client(swarm, token(swarm, f"brief-{os.urandom(4).hex()}", ExpiresIn=2 * 10**9))
        return {node: client.stream(node, "GET", "/events") for node in swarm.managers}

    wait_closed(wait_for("streams that open before the token expires", opened, passing=(AssertionError,)))


def test_a_slow_body_does_not_outlive_its_token(swarm):
    client, body = Client(swarm, token(swarm, "slow")), b'{"Name":"late"}'
    with client.connect("m2") as sock:
        client.send(sock, "POST", "/volumes/create", **{"Content-Length": len(body), "Expect": "100-continue"})
        assert sock.recv(100).startswith(b"HTTP/1.1 100")
        swarm.ask("m2", "DELETE", "/tokens/slow")
        try:
            sock.sendall(body)
            assert answer_of(sock).status == 401
        except OSError:
            pass  # the revocation has closed the connection
    assert "late" not in [volume["Name"] for volume in swarm.get("m2", "/volumes")["Volumes"]]


def test_a_token_is_written_nowhere(swarm):
    admin = Client(swarm, token(swarm, "watcher"))
    with admin.stream("m1", "GET", "/events") as events:
        text = token(swarm, "hidden")
        client, secret = Client(swarm, text), text.rpartition("-")[2]
        seen = [client.ask(node, method, path).body for node in swarm.managers for method, path in [
            ("GET", "/tokens"), ("GET", f"/tokens/{text}"), ("DELETE", f"/services/{text}"), ("PUT", f"/{text}"),
            ("GET", f"/services?filters={text}")]]
        seen.append(client.ask("m1", "POST", "/tokens/create", {"Name": text, "Role": "read"}).body)
        seen.append(Client(swarm, f"{text}0").ask("m1").body)
        assert admin.ask("m1", "DELETE", f"/tokens/{text}").status == 204
        client.wait_status("m1", 401)
        swarm.ask("m1", "POST", "/volumes/create", {"Name": "last-event"})
        seen.append("")
        while "last-event" not in seen[-1]:
            seen[-1] += events.recv(65536).decode()
    seen.append(json.dumps(swarm.get("m1", "/audit")))
    assert "hidden" in seen[-1] and not [part for part in seen if secret[:20] in part]
    for node in swarm.managers:
        files = [swarm.dir / node / "shoald.log", swarm.dir / node / "data"]
        found = subprocess.run(["grep", "-rlF", "-D", "skip", "-e", secret[:20], *files], capture_output=True,
                               check=False)
        assert not found.stdout


def test_invalid_requests(swarm):
    def refusal(path, body):
        with pytest.raises(Refused) as raised:
            swarm.ask("m1", "POST", path, body)
        return str(raised.value)

    assert '400: unknown field "Stack"' in refusal("/tokens/create", {"Name": "x", "Role": "read", "Stack": ["a"]})
    assert "400: token x needs a role" in refusal("/tokens/create", {"Name": "x"})
    token(swarm, "twice")
    assert "409: token twice already exists" in refusal("/tokens/create", {"Name": "twice", "Role": "read"})
    assert "400: invalid PEM" in refusal("/tokens/twice/certificate", {"CSR": "garbage"})
    assert refusal("/tokens/no-such/certificate", {"CSR": ""}).startswith("404")
    assert "takes no options" in refusal("/access/ca/rotate", {"SigningCACert": "mine"})


def test_the_server_certificate_has_its_names(swarm):
    client = Client(swarm)
    for name in ("m2", "api.example.test", "localhost", "127.0.0.1"):
        client.connect("m2", name).close()
    with pytest.raises(ssl.SSLCertVerificationError):
        client.connect("m2", "m1")


def test_a_token_certificate_is_no_node(swarm, tmp_path):
    _, client = both_forms(swarm, "no-node", tmp_path)
    client.context.check_hostname = False
    client.context.verify_mode = ssl.CERT_NONE
    with pytest.raises(ssl.SSLError, match="ALERT"):
        with client.context.wrap_socket(dial(host(swarm, "hub"), node_address("m1"), 2377)) as sock:
            while sock.recv(1000):
                pass


def test_json_cannot_exhaust_memory(swarm):
    def peak_mb():
        return int(Path(f"/proc/{swarm.daemon('m3')}/status").read_text().split("VmHWM:")[1].split()[0]) / 1024

    before = peak_mb()
    profile = json.dumps({"syscalls": [{}] * 900000}, separators=",:")
    for path, body, message in [
        ("/services/create", {"Labels": [[]] * 900000}, "JSON values"),
        ("/containers/create", {"Image": IMAGE, "HostConfig": {"SecurityOpt": [f"seccomp={profile}"]}}, "JSON values"),
    ]:
        with pytest.raises(Refused, match=message):
            swarm.ask("m3", "POST", path, body)
    print(f"the peak grew by {peak_mb() - before:.0f} MB")
    assert sanitizers.skips(sanitizers.MEMORY) or peak_mb() - before < 150
    deployer = Client(swarm, token(swarm, "bulky", "deploy", Stacks=["shop"]))
    # LIMIT_JSON_DEPLOY_VALUES, and the part of it that may be objects in arrays.
    for body, message in [({"Labels": [0] * 65535}, "more than 65536 JSON values"),
                          ({"Networks": [None] * 16385}, "more than 16384 JSON objects")]:
        assert message in deployer.ask("m3", "POST", "/services/create", body).body


def test_a_new_api_ca_ends_the_old_certificates(swarm, tmp_path):
    bearer, old = both_forms(swarm, "rotator", tmp_path / "old")
    doomed = {node: old.stream(node, "GET", "/events") for node in swarm.managers}
    with bearer.stream("m2", "GET", "/events") as kept:
        rotated = old.ask(followers(swarm)[0], "POST", "/access/ca/rotate")
        assert rotated.status == 200
        wait_closed(doomed)
        assert not is_closed(kept)
    ca = json.loads(rotated.body)["Certificates"]
    shoal(swarm, followers(swarm)[0], "token", "cert", "rotator", tmp_path / "new")
    assert (tmp_path / "old/ca.pem").read_text() != ca == (tmp_path / "new/ca.pem").read_text()
    for node in swarm.managers:
        Client(swarm, certs=tmp_path / "new", ca=ca).wait_status(node, 200)
        assert Client(swarm, certs=tmp_path / "old", ca=ca).ask(node).status == 401
    again = shoal(swarm, "m1", "token", "ca", "--rotate")
    assert ca.strip() != again == shoal(swarm, "m1", "token", "ca")
    assert "AccessCARotate" in [record["Caller"].get("Operation") for record in swarm.get("m1", "/audit")]


@pytest.mark.slow
@pytest.mark.peers
@pytest.mark.docker_cli(28)
def test_real_clients(swarm, tmp_path):
    certs, only_ca = tmp_path / "certs", tmp_path / "ca"
    secret = shoal(swarm, "m1", "token", "create", "clients", "--role=admin", "--cert-dir", certs)
    only_ca.mkdir()
    shutil.copy(certs / "ca.pem", only_ca)
    address = f"{node_address('m2')}:{PORT}"
    common = {"DOCKER_HOST": f"tcp://{address}", "DOCKER_TLS_VERIFY": 1, "DOCKER_CONFIG": tmp_path}
    by_cert = {**common, "DOCKER_CERT_PATH": certs}
    by_header = {**common, "DOCKER_CERT_PATH": only_ca, "DOCKER_CUSTOM_HEADERS": f"Authorization=Bearer {secret}"}
    for variables in (by_cert, by_header):
        assert remote(swarm, "docker", "run", "--rm", "--pull=never", "--network=none", IMAGE, "echo", "hello",
                      **variables) == "hello\n"
    script = "import docker; print(len(docker.from_env().nodes.list()))"
    assert remote(swarm, "/usr/bin/python3", "-c", script, **by_cert) == "3\n"
    pair = ["--cert", certs / "cert.pem", "--key", certs / "key.pem"]
    for options in (["-H", f"Authorization: Bearer {secret}"], pair):
        assert remote(swarm, "curl", "-fsS", "--cacert", certs / "ca.pem", *options, f"https://{address}/_ping") == "OK"
    file = tmp_path / "compose.yml"
    file.write_text(json.dumps({"services": {"app": {"image": IMAGE, "pull_policy": "never", "network_mode": "none",
                                                     "command": ["echo", "composed"]}}}))
    compose = [outside.docker_plugin("compose"), "-p", "tls", "-f", file]
    assert "composed" in remote(swarm, *compose, "up", **by_cert)
    remote(swarm, *compose, "down", **by_cert)


@pytest.mark.slow
def test_a_new_address_gets_into_the_certificate(swarm):
    client = Client(swarm)
    run(host(swarm, "m3"), "ip", "address", "add", "10.201.0.3/32", "dev", "lo")
    wait_for("a certificate with the new address", lambda: client.connect("m3", "10.201.0.3"), 60,
             passing=(ssl.SSLError,)).close()


@pytest.mark.slow
def test_unknown_tokens_cause_few_barriers(swarm):
    """Each of these requests needs its own barrier, and barriers are LIMIT_TOKEN_BARRIER_MS apart."""
    node, unknown = followers(swarm)[0], Client(swarm, token(swarm, "mistyped")[:-8] + "0" * 8)
    started = time.monotonic()
    assert [unknown.ask(node).status for _ in range(4)] == [401] * 4
    assert time.monotonic() - started > 0.5


def status_in_a_flooded_election(swarm, known, unknown):
    """Returns the status of a valid request that arrives when LIMIT_TOKEN_WAITERS others wait for a leader."""
    node = followers(swarm)[0]
    others = [other for other in swarm.managers if other != node]
    known.wait_status(node, 200)
    with contextlib.ExitStack() as stack:
        *flood, valid = (stack.enter_context(client.connect(node)) for client in [unknown] * 160 + [known])
        with paused(*map(swarm.daemon, others)):
            wait_for("a manager without a leader", lambda: swarm.get(node, "/info")["Swarm"]["Error"])
            for sock in flood:
                unknown.send(sock, "GET", "/_ping")
            assert answer_of(flood[-1]).status == 503
            known.send(valid, "GET", "/_ping")
        return answer_of(valid).status


@pytest.mark.exclusive
def test_unknown_tokens_do_not_displace_known_ones(swarm, mended):
    """It runs alone, because the queue fills only if all clients connect within LIMIT_TLS_PROBATION_MS."""
    text = token(swarm, "known")
    clients = Client(swarm, text), Client(swarm, text[:-4] + "abcd")
    assert status_in_a_flooded_election(swarm, *clients) == 200


@pytest.mark.slow
def test_a_manager_without_a_leader_honours_no_token(swarm, mended):
    """Streams are closed after LIMIT_TOKEN_STALE_MS."""
    node, client = swarm.leader(), Client(swarm, token(swarm, "cut"))
    streams = {"events": client.stream(node, "GET", "/events")}
    swarm.tool("stop", *[other for other in swarm.managers if other != node])
    client.wait_status(node, 503, "/containers/json")
    assert "Api-Version" not in client.ask(node).headers
    wait_closed(streams)
    swarm.tool("start", *[other for other in swarm.managers if other != node])
    for other in swarm.managers:
        client.wait_status(other, 200)
