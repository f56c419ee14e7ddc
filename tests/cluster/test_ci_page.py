"""Runs the commands and the workflow of docs/tasks/deploy-from-ci.md as they are printed, on two hosts."""

import json

import manuallib
import pytest
from swarmlib import TOOL, TOP
from waiting import wait_for

PAGE = TOP / "docs/tasks/deploy-from-ci.md"
reader = manuallib.reader

# Restarts m1's daemon with the page's settings in place of the socket and file that deploy/cluster gives it.
SYSTEMCTL = r"""
mapfile -d '' argv </proc/$(cat "$SHOAL_CLUSTER_DIR/m1/shoald.pid")/cmdline
for i in "${!argv[@]}"; do
    case ${argv[i]-} in --host | --config-file) unset 'argv[i]' 'argv[i+1]' ;; esac
done
deploy/cluster stop m1 >/dev/null
setsid "${argv[@]}" --config-file daemon.json >>"$SHOAL_CLUSTER_DIR/m1/shoald.log" 2>&1 &
until shoal version >/dev/null 2>&1; do
    kill -0 $! && sleep 0.05 || { tail "$SHOAL_CLUSTER_DIR/m1/shoald.log"; exit 1; }
done
"""


@pytest.mark.docker_cli(26)
def test_a_job_deploys_its_stack_and_nothing_else(reader):
    restart, create, pack, curl = manuallib.steps(PAGE)
    compose, workflow = manuallib.blocks(PAGE, "yaml")
    step = pytest.importorskip("yaml").safe_load(workflow)["jobs"]["deploy"]["steps"][-1]
    (reader.checkout / "daemon.json").write_text(manuallib.blocks(PAGE, "json")[0])
    (reader.checkout / "restart").write_text(SYSTEMCTL)
    reader.script("build/bin/systemctl", "exec bash restart")
    job = reader.checkout / "job"
    job.mkdir()
    (job / "compose.yaml").write_text(compose)
    reader.prepare("""
        deploy/cluster up --managers 1 --workers 1
        deploy/mkimage acme/shop:4f2a91c0 web.tar sh -c 'trap exit TERM; httpd -f -h /var/www & wait'
        deploy/cluster load web.tar
        deploy/cluster in m1 sh -ec "mount -t tmpfs run /run; mkdir /run/shoal" """)
    address = reader.prepare("deploy/cluster in m1 shoal info --format '{{.Swarm.NodeAddr}}'")
    (job / "hosts").write_text(f"{address} swarm.example.com\n")
    reader.prepare("deploy/cluster in w1 mount --bind $PWD/job/hosts /etc/hosts")

    on_manager = [str(TOOL), "in", "m1", "env", "-u", "SHOAL_HOST", "-u", "DOCKER_HOST"]
    reader.enter = on_manager
    reader.check(*restart)
    reader.check(*create)
    reader.check(*pack)
    secret = reader.prepare(pack[0])

    context = {"${{ secrets.SHOAL_CI }}": secret, "${{ github.sha }}": "4f2a91c0"}
    reader.enter = [str(TOOL), "in", "w1", "env", "-i", f"PATH={reader.env['PATH']}",
                    *(f"{name}={context.get(value, value)}" for name, value in step["env"].items())]
    deployed = reader.prepare(f"cd job\n{step['run']}")
    log, = manuallib.blocks(PAGE, "text")
    assert manuallib.matches("...\n" + log.replace("\n", "\n...\n", 1), deployed), deployed
    wait_for("the published port", lambda: reader.type(f"curl -s --max-time 2 {address}:8080").returncode == 0)
    reader.check(f"cd job\n{curl[0]}", curl[1])
    reader.prepare("cd job\nshoal stack deploy --detach shop")

    with (job / "compose.yaml").open("a") as stack:
        stack.write("    volumes: [/etc:/host]\n")
    refused = reader.type(f"cd job\n{step['run']}")
    assert refused.returncode and "Mounts" in refused.stdout and "bind=/etc" in refused.stdout, refused.stdout

    reader.enter = on_manager

    def records():
        lines = reader.prepare("shoal audit --filter caller=ci --format json").splitlines()
        return {(r["Operation"], r["Status"]) for r in map(json.loads, lines)}

    wait_for("the audit records", lambda: {("ServiceCreate", 201), ("ServiceUpdate", 403)} <= records(),
             show=records)
