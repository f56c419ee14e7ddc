"""A service's history, its builds, the changed fields of plans, and affinity, through real clients on one node."""

import json
import os
import select
import socket
import socketserver
import subprocess
import threading
from types import SimpleNamespace

import accesslib
import needs
import pytest
from enginelib import BUILD, IMAGE
from waiting import wait_for

pytestmark = needs.ENGINE

LABEL = "com.docker.stack.namespace"
STACK = """
services:
  web:
    build: .
    image: localhost:1/app
    command: [sleep, "1000"]
    stop_grace_period: 0s
    deploy: {update_config: {monitor: 1ms}, rollback_config: {monitor: 1ms}}
"""


@pytest.fixture(scope="module", name="d")
def daemon_fixture(tmp_path_factory):
    with accesslib.tls_daemon(tmp_path_factory.mktemp("history")) as daemon:
        yield daemon


def shoal(d, *args, status=0):
    done = subprocess.run([BUILD / "bin/shoal", "-H", f"unix://{d.sock}", *args], env={"PATH": os.environ["PATH"]},
                          capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == status, done.stdout + done.stderr
    return done.stdout + done.stderr


def on_terminal(d, *args):
    master, terminal = os.openpty()
    with open(master, "rb", buffering=0) as screen, open(terminal, "wb") as out:
        subprocess.run([BUILD / "bin/shoal", "-H", f"unix://{d.sock}", *args], stdout=out, timeout=60, check=True)
        os.write(terminal, b"\0")
        return b"".join(iter(lambda: screen.read(1), b"\0")).decode()


def create(d, name, *flags):
    return shoal(d, "service", "create", "-d", "--name", name, "--stop-grace-period=0s", "--update-monitor=1s",
                 "--rollback-monitor=1ms", *flags, IMAGE, "sleep", "1000")


def versions(d, name):
    return {v["Number"]: v for v in d.local("GET", f"/services/{name}/history").json["Versions"]}


def running(d, name):
    return [t for t in d.client().api.tasks({"service": name}) if t["Status"]["State"] == "running"]


def container(d, name):
    return d.local("GET", f"/services/{name}").json["Spec"]["TaskTemplate"]["ContainerSpec"]


def test_a_service_returns_to_a_version_at_its_current_scale(d):
    create(d, "plain", "--replicas=0", "-e", "V=1", "--constraint=node.id==none")
    d.docker("service", "scale", "-d", "plain=1")
    d.docker("service", "update", "-d", "--replicas=2", "plain")
    for value in "23":
        shoal(d, "service", "update", "-d", "--env-add", f"V={value}", "plain")
    assert "  ~ Env.V: 3 -> 1\n" in shoal(d, "service", "plan", "--rollback", "--to=1", "plain")
    shoal(d, "service", "rollback", "-d", "--to=1", "plain")
    assert container(d, "plain")["Env"] == ["V=1"]
    assert "0/2" in shoal(d, "service", "ls", "-f", "name=plain")
    assert shoal(d, "service", "history", "--format={{.Version}}|{{.Caller}}|{{.Changes}}|{{.Note}}", "plain") == (
        "4|uid 0|Env.V|rollback to 1\n3|uid 0|Env.V|\n2|uid 0|Env.V|\n1|uid 0||\n")
    assert "not in the history" in shoal(d, "service", "rollback", "--to=9", "plain", status=1)
    assert "version's number" in shoal(d, "service", "rollback", "--to=0", "plain", status=1)


def test_a_rollback_of_a_job_skips_failed_and_interrupted_versions(d):
    def change(command, *flags, status=0):
        return shoal(d, "service", "update", "--no-resolve-image", "--env-add", f"DO={command}", *flags, "job",
                     status=status)

    shoal(d, "service", "create", "--name=job", "--mode=replicated-job", "--restart-condition=none",
          "--stop-grace-period=0s", "-e", "DO=true", IMAGE, "sh", "-c", "$DO")
    change("false", status=1)
    assert "has not finished" not in change("sleep 1000", "-d")
    wait_for("the task", lambda: running(d, "job"))
    assert "job job has not finished: its run is stopped" in change("exit 3", status=1)
    assert {n: v["Result"] for n, v in versions(d, "job").items()} == {
        1: "succeeded", 2: "failed", 3: "superseded", 4: "failed"}
    shoal(d, "service", "rollback", "job")
    assert container(d, "job")["Env"] == ["DO=true"]
    assert "no earlier good version" in shoal(d, "service", "rollback", "job", status=1)


def test_a_rollback_warns_if_it_resumes_a_job(d):
    shoal(d, "service", "create", "-d", "--name=yearly", "--mode=replicated-job", "--label=shoal.cron=@yearly", IMAGE)
    assert "no longer" not in shoal(d, "service", "update", "-d", "--cron-suspend", "yearly")
    assert "job yearly is no longer suspended" in shoal(d, "service", "rollback", "-d", "yearly")


def test_a_stack_deployment_warns_if_it_resumes_a_job(d, tmp_path):
    file = tmp_path / "stack.yml"
    file.write_text(f"services: {{job: {{image: {IMAGE}, deploy: {{mode: replicated-job, "
                    "labels: {shoal.cron: '@yearly'}}}}")
    deploy = "stack", "deploy", "-d", "--resolve-image=never", "-c", file, "nightly"
    assert "no longer" not in shoal(d, *deploy)
    shoal(d, "service", "update", "-d", "--cron-suspend", "nightly_job")
    assert "shoal.update.deadline" not in d.local("GET", "/services/nightly_job").json["Spec"]["Labels"]
    assert "job nightly_job is no longer suspended" in shoal(d, *deploy)
    shoal(d, "stack", "rm", "nightly")


def test_a_change_just_before_a_stack_deployment_does_not_supersede_it(d, tmp_path):
    scaled = []

    class Relay(socketserver.BaseRequestHandler):
        """Scales the service after the client has read it, as an autoscaler might."""

        def handle(self):
            with socket.socket(socket.AF_UNIX) as daemon:
                daemon.connect(str(d.sock))
                peer = {self.request: daemon, daemon: self.request}
                while data := (source := select.select(list(peer), [], [])[0][0]).recv(65536):
                    if data.startswith(b"PUT "):
                        scaled.append(shoal(d, "service", "scale", "-d", "raced_web=2"))
                    peer[source].sendall(data)

    file = tmp_path / "stack.yml"
    text = STACK.replace("    build: .\n", "").replace("localhost:1/app", IMAGE)
    deploy = "stack", "deploy", "--resolve-image=never", "--detach=false", "-c", file, "raced"
    file.write_text(text)
    shoal(d, *deploy)
    file.write_text(text.replace("1000", "2000"))
    with socketserver.ThreadingUnixStreamServer(str(tmp_path / "relay"), Relay) as relay:
        threading.Thread(target=relay.serve_forever).start()
        try:
            shoal(SimpleNamespace(sock=tmp_path / "relay"), *deploy)
        finally:
            relay.shutdown()
    assert scaled
    shoal(d, "stack", "rm", "raced")


def test_a_drain_warns_about_jobs_and_about_the_last_active_node(d):
    create(d, "stays")
    shoal(d, "service", "create", "-d", "--name=long", "--mode=replicated-job", "--stop-grace-period=0s", IMAGE,
          "sleep", "1000")
    wait_for("the tasks", lambda: running(d, "stays") and running(d, "long"))
    node = d.client().api.nodes()[0]["ID"]
    try:
        text = shoal(d, "node", "drain", "--detach", node)
    finally:
        shoal(d, "node", "update", "--availability=active", node)
        shoal(d, "service", "rm", "stays", "long")
    assert "jobs, such as long, are stopped" in text and "no other node is active" in text


def test_a_plan_prints_the_changed_fields_and_checks_the_image(d):
    create(d, "planned", "--replicas=0", "-e", "HOST=db", "-e", "PASSWORD=old")
    text = shoal(d, "service", "plan", "--env-rm=HOST", "--env-add=HOTS=db", "--env-add=PASSWORD=new", "planned")
    assert "  - Env.HOST: db\n  ~ Env.PASSWORD: (hidden) -> (hidden)\n  + Env.HOTS: db\n" in text
    plan = "service", "plan", "--image=localhost:1/other", "planned"
    assert "Warning: cannot find the image localhost:1/other of service planned" in shoal(d, *plan)
    d.docker("tag", IMAGE, "localhost:1/other")
    assert "Warning" not in shoal(d, *plan)


def test_a_task_waits_for_its_affinity_rule(d, tmp_path):
    assert "does not exist yet" in create(d, "sidecar", "--placement-with=main")
    wait_for("the reason", lambda: "shoal.placement.with=main not satisfied on 1 node" in
             d.docker("service", "ps", "--no-trunc", "sidecar"))
    create(d, "main")
    wait_for("the task", lambda: running(d, "sidecar"))
    (tmp_path / "stack.yml").write_text(json.dumps({"services": {
        name: {"image": IMAGE, "deploy": {"labels": labels}} for name, labels in
        [("a", ["shoal.placement.with=b"]), ("b", []), ("c", ["shoal.placement.avoid=/main"])]}}))
    plan = json.loads(shoal(d, "stack", "plan", "--format=json", "-c", tmp_path / "stack.yml", "s"))
    assert {s["Name"]: s["Waiting"] for s in plan["Services"]} == {"s_a": 0, "s_b": 0, "s_c": 1}


@pytest.mark.parametrize("name, rules, expected", [
    ("near", "--placement-with=db,/other", {"shoal.placement.with": "jobs_db,/other"}),
    ("far", "--placement-avoid=far,db", {"shoal.placement.avoid": "jobs_db"}),
])
def test_a_one_off_job_follows_the_rules_about_other_services(d, name, rules, expected):
    create(d, f"jobs_{name}", "--replicas=0", "--constraint=node.id==none", "-l", f"{LABEL}=jobs", rules)
    job = shoal(d, "service", "run", "-d", f"jobs_{name}").split()[0]
    assert d.local("GET", f"/services/{job}").json["Spec"]["Labels"] == {LABEL: "jobs", **expected}


def test_a_token_restores_only_what_it_could_deploy_and_names_only_its_stack(d):
    def update(query, spec=None):
        version = d.local("GET", "/services/shop_web").json["Version"]["Index"]
        return send("POST", f"/services/shop_web/update?version={version}{query}", spec or {})

    send = d.remote(d.token("ci", "deploy", ["shop"], [])).request
    create(d, "shop_web", "--replicas=0", "-l", f"{LABEL}=other", "--cap-add=SYS_ADMIN")
    for change in f"--label-add={LABEL}=shop", "--cap-drop=SYS_ADMIN", "--env-add=A=1":
        shoal(d, "service", "update", "-d", change, "shop_web")
    assert [update(f"&rollback={n}").status for n in (1, 2, 3)] == [403, 403, 200]
    assert [(v["Number"], v["Caller"]) for v in send("GET", "/services/shop_web/history").json["Versions"]] == [
        (5, "token ci"), (4, "uid 0"), (3, "uid 0"), (2, "uid 0")]
    spec = d.local("GET", "/services/shop_web").json["Spec"]
    for label in "shoal.placement.with", "shoal.placement.avoid":
        assert [update("", {**spec, "Labels": {LABEL: "shop", label: name}}).status
                for name in ("db", "/other_db")] == [200, 403]


@pytest.mark.slow
def test_the_history_has_the_results(d):
    create(d, "judged", "--update-failure-action=rollback")
    wait_for("the first result", lambda: versions(d, "judged")[1].get("Result") == "succeeded")
    shoal(d, "service", "update", "--args=false", "judged", status=1)
    wait_for("the rollback", lambda: [v["Result"] for v in versions(d, "judged").values()] ==
             ["succeeded", "rolled-back", "succeeded"], show=lambda: versions(d, "judged"))
    found = versions(d, "judged")
    assert found[2]["Message"] and (found[3]["Caller"], found[3]["Restores"]) == ("automatic rollback", 1)


@pytest.mark.slow
def test_the_history_keeps_old_configs_but_no_old_secrets(d, tmp_path):
    rotated = {"f": {"file": "data", "labels": {"shoal.rotate": "true"}}}
    (tmp_path / "stack.yml").write_text(json.dumps({"secrets": rotated, "configs": rotated, "services": {
        "web": {"image": IMAGE, "secrets": ["f"], "configs": ["f"], "deploy": {"replicas": 0}}}}))
    specs = []
    for content in "123":
        (tmp_path / "data").write_text(content)
        shoal(d, "stack", "deploy", "-d", "-c", tmp_path / "stack.yml", "files")
        specs.append(container(d, "files_web"))
    wait_for("the first secret is deleted",
             lambda: d.local("GET", f"/secrets/{specs[0]['Secrets'][0]['SecretID']}").status == 404)
    assert "is no longer stored" in shoal(d, "service", "rollback", "-d", "--to=1", "files_web")
    assert container(d, "files_web") == {**specs[0], "Secrets": specs[2]["Secrets"]}
    shoal(d, "service", "update", "-d", "--secret-rm=files_f", "files_web")
    d.docker("secret", "rm", "files_f")
    assert versions(d, "files_web")[2]["Missing"] == ["secret files_f"]
    assert "its secret files_f is gone" in shoal(d, "service", "rollback", "--to=2", "files_web", status=1)


@pytest.mark.slow
def test_each_build_is_shown_and_kept(d, tmp_path):
    def runs(build):
        wait_for("the build", lambda: [t["ImageID"] for t in running(d, "built_web")] == [build])
        task = running(d, "built_web")[0]
        assert d.docker("inspect", "-f", "{{.Image}}", task["Status"]["ContainerStatus"]["ContainerID"]) == build

    (tmp_path / "stack.yml").write_text(STACK)
    builds = []
    for n in range(4):
        (tmp_path / "Dockerfile").write_text(f"FROM {IMAGE}\nLABEL n={n}\n")
        shoal(d, "stack", "deploy", "-d", "--build", "-q", "-c", tmp_path / "stack.yml", "built")
        builds.append(d.docker("image", "inspect", "-f", "{{.Id}}", "localhost:1/app"))
        runs(builds[-1])
    assert [(v["Images"][0]["ID"], v["Caller"]) for v in versions(d, "built_web").values()] == [
        (build, "uid 0") for build in reversed(builds)]
    service = d.local("GET", "/services/built_web").json
    assert [service[key][0]["ID"] for key in ("PreviousImages", "Images")] == builds[2:]
    assert builds[3][7:19] in on_terminal(d, "service", "ps", "built_web")
    assert builds[3][7:19] in shoal(d, "service", "ps", "--format={{.ImageID}}", "built_web")
    assert shoal(d, "service", "ps", "built_web").splitlines()[0].endswith("PORTS")
    assert f"~ ImageID: {builds[3]} -> {builds[2]}" in shoal(d, "service", "plan", "--rollback", "built_web")
    d.docker("container", "prune", "-f")
    d.docker("image", "prune", "-f")
    d.docker("rmi", builds[1])
    assert "image is gone" in shoal(d, "service", "history", "built_web")
    assert "is gone" in shoal(d, "service", "rollback", "--to=2", "built_web", status=1)
    refused = d.local("POST", "/stacks/built/rollback?version=2")
    assert refused.status == 400 and f"the image {builds[1]} of that version is gone" in refused.json["message"]
    shoal(d, "service", "rollback", "--to=1", "built_web")
    runs(builds[0])
