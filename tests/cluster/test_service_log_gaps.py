"""`service logs` after a node has reconnected, or was removed."""

import pathlib

import pytest
from deploylib import IDLE, finish, shoal, start, succeeds
from swarmlib import IMAGE
from waiting import let_pass, wait_for

pytestmark = [pytest.mark.swarm(1, 1), pytest.mark.slow]
# Prints whatever is moved to /next in one write, so that its lines have one timestamp.
PRINTER = "seq 100 >/next; while :; do cat /next 2>/dev/null && rm /next; sleep 0.1; done"


def create(swarm, name, script, *flags):
    succeeds(shoal(swarm, "service", "create", "-d", "--no-resolve-image", "--name", name, "--stop-grace-period=0s",
                   "--constraint=node.role==worker", *flags, IMAGE, "sh", "-c", script))
    return swarm.wait_running("m1", name, 1)[0]


@pytest.mark.parametrize("tail, rotated", [(0, False), (2, False), (2, True)])
def test_a_follower_continues_after_its_last_line_or_fails(swarm, tail, rotated):
    def write(last):
        (root / "new").write_text("".join(f"{n}\n" for n in range(101, last + 1)))
        (root / "new").rename(root / "next")
        wait_for("the task has printed it", lambda: not (root / "next").exists())

    name = f"tail{tail}{rotated:d}"
    task = create(swarm, name, PRINTER, "--log-driver=json-file", "--log-opt=max-size=50k")
    state = swarm.get("w1", f"/containers/{task['Status']['ContainerStatus']['ContainerID']}/json")["State"]
    root = pathlib.Path(f"/proc/{state['Pid']}/root")
    wait_for("the first lines", lambda: shoal(swarm, "service", "logs", "--raw", name).stdout.endswith("100\n"))
    reader = start(swarm, "service", "logs", "--raw", "-f", f"--tail={tail}", name)
    assert [reader.stdout.readline() for _ in range(tail)] == ["99\n", "100\n"][:tail]
    let_pass(0 if tail else 3, "nothing shows that a reader without lines has begun")
    swarm.kill_now("w1")
    swarm.wait_ended("w1")
    write(5000 if rotated else 110)
    swarm.tool("start", "w1")
    if rotated:
        done = finish(reader)
        assert (done.returncode, done.stdout) == (1, "") and f"lines of task {task['ID']} are missing" in done.stderr
    else:
        assert [int(reader.stdout.readline()) for _ in range(10)] == list(range(101, 111))
        reader.kill()
        finish(reader)
    succeeds(shoal(swarm, "service", "rm", name))


@pytest.mark.destructive
def test_a_service_has_logs_after_a_node_was_removed(swarm):
    old = create(swarm, "web", f"echo ran; {IDLE}")
    succeeds(shoal(swarm, "service", "update", "-d", "--constraint-rm=node.role==worker",
                   "--constraint-add=node.role==manager", "web"))
    wait_for("both lines", lambda: shoal(swarm, "service", "logs", "--raw", "web").stdout == "ran\nran\n")
    swarm.ask("w1", "POST", "/swarm/leave")
    succeeds(shoal(swarm, "node", "rm", "--force", old["NodeID"]))
    assert old["ID"] in [task["ID"] for task in swarm.tasks("m1", "web", False)]
    done = succeeds(shoal(swarm, "service", "logs", "--raw", "web"))
    assert done.stdout == "ran\n" and "was removed, and with it the logs of its tasks" in done.stderr
    assert succeeds(shoal(swarm, "service", "logs", "--since=0s", "web")).stderr == ""
    succeeds(shoal(swarm, "service", "logs", "--search=ran", "web"))
    done = shoal(swarm, "service", "logs", old["ID"])
    assert done.returncode == 1 and "was removed" in done.stderr
