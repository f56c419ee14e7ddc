"""A service has several routes, each with its own port, protocol and access rules."""

import re
from pathlib import Path

import outside
import pytest
from deploylib import shoal, succeeds
from haproxylib import certificate
from proxylib import enable, fetch, status_of, wait_served
from swarmlib import BIN, IMAGE
from waiting import wait_for

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("mended"), pytest.mark.timers("usage=250ms,proxy-check=1s")]
# It responds with $KIND, and listens once a file of that name exists.
GATED_SERVER = """
import os, socket, ssl, time
kind = os.environ["KIND"]
while not os.path.exists("/app/" + kind):
    time.sleep(0.05)
server = socket.create_server(("", 80))
if kind == "https":
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain("/app/task.pem")
    server = context.wrap_socket(server, server_side=True)
while True:
    try:
        with server.accept()[0] as client:
            client.recv(65536)
            client.sendall(f"HTTP/1.0 200 OK\\r\\nContent-Length: {len(kind)}\\r\\n\\r\\n{kind}".encode())
    except OSError:
        pass
"""


@pytest.fixture(scope="module", name="swarm", params=outside.HAPROXIES)
def fixture_swarm(request, make_shared_cluster, tmp_path_factory):
    shoald = outside.shoald_with_haproxy(request.param, BIN, tmp_path_factory.mktemp("release"))
    cluster = make_shared_cluster(1, 1, "--metrics-addr=:9323", shoald=shoald)
    cluster.ask("m1", "POST", "/networks/create", {"Name": "net", "Driver": "overlay"})
    enable(cluster)
    return cluster


def pages(*ports, address=""):
    """Returns a script that serves each port's number on that port."""
    servers = [f"mkdir /{p}; echo {p} >/{p}/index.html; httpd -p {address}{p} -h /{p}" for p in ports]
    return "; ".join([*servers, "sleep 1d"])


def labels(flag, name, **values):
    return [f"--{flag}=shoal.http.{name}.{key}={value}" for key, value in {"host": f"{name}.test", **values}.items()]


def create(swarm, *arguments):
    return shoal(swarm, "service", "create", "--name=web", "--init", "--no-resolve-image", "--update-monitor=100ms",
                 "--constraint=node.role==worker", *arguments)


def test_each_route_leads_to_its_own_port(swarm):
    created = succeeds(create(swarm, "--network=net", "--allow-from=other", "--http-host=one.test",
                              "--http-host=two.test", "--http-port=80", *labels("label", "ui", port=81),
                              *labels("label", "closed", port=81, allow="192.0.2.1"),
                              IMAGE, "sh", "-c", pages(80, 81, 82, address='$(hostname -i | cut -d" " -f1):')))
    for node in swarm.nodes:
        assert [wait_served(swarm, node, f"{name}.test").text for name in ("one", "two", "ui")] == ["80", "80", "81"]
        wait_served(swarm, node, "closed.test", status=403)
    assert "https://ui.test/" in created.stderr

    def busy_routes():
        fetch(swarm, "m1", "ui.test")
        routes = swarm.get("m1", "/proxy/routes")
        return [r.get("Route") for r in routes if r.get("Traffic", {}).get("RequestsPerSecond")]

    wait_for("traffic on the named route alone", lambda: busy_routes() == ["ui"])
    assert succeeds(shoal(swarm, "proxy", "ls", "--format={{.Route}}:{{.URL}}")).stdout.split() == [
        ":https://one.test/", ":https://two.test/", "closed:https://closed.test/", "ui:https://ui.test/"]

    def counted_routes():
        text = fetch(swarm, "m1", "m1", "/metrics", tls=False, port=9323).text
        return set(re.findall(r'^shoal_proxy_requests_total{(.*),code="2xx"} [1-9]', text, re.M))

    wait_for("a series for each route", lambda: counted_routes() == {'service="web"', 'service="web",route="ui"'},
             show=counted_routes)

    succeeds(shoal(swarm, "service", "update", "--http-host=", "--label-add=shoal.http.ui.port=82", "web"))
    wait_for("the new port", lambda: wait_served(swarm, "m1", "ui.test").text == "82")
    wait_for("the first route's end", lambda: status_of(swarm, "m1", "one.test") == 404)
    failed = shoal(swarm, "service", "update", "--label-add=shoal.http.ui.port=83", "web")
    assert failed.returncode == 1 and "correct shoal.http.ui.port" in failed.stderr, failed
    assert "listens on ports 80, 81, 82, but not" in failed.stderr and "--http-port" not in failed.stderr
    assert wait_served(swarm, "m1", "ui.test").text == "82"


def test_a_new_version_must_listen_on_every_port(swarm):
    succeeds(create(swarm, "--update-order=start-first", *labels("label", "api", port=80),
                    *labels("label", "ui", port=81), IMAGE, "sh", "-c", pages(80, 81)))
    failed = shoal(swarm, "service", "update", "--update-deadline=15s", f"--args=sh -c '{pages(80)}'", "web")
    assert failed.returncode == 1 and "not on the route's port 81" in failed.stderr, failed
    assert wait_served(swarm, "m1", "ui.test").text == "81"


def test_old_tasks_keep_their_protocol_while_new_ones_start_with_tls(swarm, tmp_path):
    (tmp_path / "task.pem").write_text("".join(certificate("task").values()))
    (tmp_path / "app.py").write_text(GATED_SERVER)
    (tmp_path / "http").touch()
    mounts = [f"--mount=type=bind,src={source},dst={target},ro" for source, target in
              ((tmp_path, "/app"), *((d, d) for d in ("/usr", "/lib", "/lib64"))) if Path(source).exists()]
    succeeds(create(swarm, "--update-order=start-first", "--http-host=web.test", "--http-port=80", "--env=KIND=http",
                    "--label=shoal.balance.drain=5s",
                    *mounts, IMAGE, "/usr/bin/python3", "/app/app.py"))
    assert wait_served(swarm, "m1", "web.test").text == "http"

    def answer():
        response = fetch(swarm, "m1", "web.test")
        assert response.status == 200
        return response.text

    succeeds(shoal(swarm, "service", "update", "-d", "--env-add=KIND=https", "--http-protocol=https", "web"))
    wait_for("the new task's process", lambda: answer() == "http" and 2 == sum(
        bool(t["Status"].get("ContainerStatus", {}).get("PID")) for t in swarm.get("m1", "/tasks")))
    assert answer() == "http"
    (tmp_path / "https").touch()
    wait_for("the new version", lambda: answer() == "https")
    wait_for("the update's end", lambda: swarm.get("m1", "/services/web")["UpdateStatus"]["State"] == "completed")
    succeeds(shoal(swarm, "service", "update", "-d", "--http-protocol=http1", "web"))
    wait_for("plain HTTP to fail", lambda: fetch(swarm, "m1", "web.test").status in (502, 503))


def test_a_repeated_flag_joins_lists_and_replaces_other_values(swarm):
    succeeds(create(swarm, "-d", "--replicas=0", "--network=net", "--http-host=a.test", "--http-host=b.test",
                    "--http-port=80", "--http-port=8080", "--http-sticky=false", "--http-sticky",
                    "--http-allow=10.0.0.1", "--http-allow=", "--allow-from=none", "--allow-from=a", "--allow-from=b",
                    "--allow-to=a", "--allow-to=none", "--http-rate=5/s", "--http-compress", "--http-same-site=none",
                    IMAGE))
    assert swarm.get("m1", "/services/web")["Spec"]["Labels"] == {
        "shoal.http.host": "a.test,b.test", "shoal.http.port": "8080", "shoal.http.sticky": "true",
        "shoal.http.rate": "5/s", "shoal.http.compress": "true", "shoal.http.same-site": "none",
        "shoal.allow-from": "a,b", "shoal.allow-to": "none", "shoal.update.deadline": "5m"}
