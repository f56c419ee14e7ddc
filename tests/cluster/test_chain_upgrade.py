"""
A daemon takes over the nftables tables of release 0.1.0, whose chains have other names, while traffic flows.

The first test recreates the old state by renaming the chains while the daemons are down. The second starts with the
programs of an earlier release, whose tables also lack sets that the daemon now uses.
"""

import concurrent.futures
import contextlib
import json
import os
import re
import shutil
import threading
from pathlib import Path

import outside
import pytest
from swarmlib import BIN
from trafficlib import (HUB, answering, ask, dial, host, ids, inside, node_address, published, run, talk, vip,
                        wait_reached)
from waiting import assert_stays, wait_for

# The names that 0.1.0 used, by the current name.
OLD_ON_HOST = {
    "dnat_task_port": "aim", "exit_node": "exit", "exit_ping": "pinged",
    "loopback6_filter": "local_guard", "loopback6_restore": "local_show", "loopback6_rewrite": "local_hide",
    "mangle_output": "steer_errors", "mark_reply": "answer",
    "nat_output": "from_host", "nat_postrouting": "leave", "nat_prerouting": "from_others",
    "no_backends": "refuse", "published_ports": "enter", "select_backend": "draw", "select_node": "spread",
}
# Chains that the daemon no longer writes. It renames them, and they stay until it has the services.
RETIRED = {"filter_postrouting": "departs", "mangle_prerouting": "steer", "mesh_in": "arrive", "mesh_out": "depart"}
OLD_IN_OVERLAY = {
    "drop_redirects": "quiet", "no_backends": "refuse", "postrouting": "leave", "prerouting": "enter",
    "select_backend": "spread", "set_dest_mac": "address", "to_router": "divert",
}
OLD_IN_INET = {
    "loopback6_restore": "local6_show", "loopback6_rewrite": "local6_hide", "vxlan_antispoof": "forged",
    "vxlan_antispoof_forward": "forged_forward", "vxlan_antispoof_input": "forged_input",
}
OLD_METHODS = {"hash": "source", "random": "chance", "round_robin": "turn"}
NUMBERED = re.compile(r"(tasks|nodes|mixed)_(hash|random|round_robin)_(\d+)")


def chains(namespace):
    listed = json.loads(run(namespace, "nft", "--json", "list", "chains"))["nftables"]
    return {(c["family"], c["table"], c["name"]) for item in listed
            if (c := item.get("chain")) and c["table"].startswith("shoal_")}


def old_name(where, family, name):
    if match := NUMBERED.fullmatch(name):
        return f"{match[1]}_{OLD_METHODS[match[2]]}_{match[3]}"
    return (OLD_IN_INET if family == "inet" else OLD_ON_HOST if where == "host" else OLD_IN_OVERLAY).get(name, name)


def downgrade(where, namespace):
    for family, table, name in chains(namespace):
        if (old := old_name(where, family, name)) != name:
            run(namespace, "nft", "rename", "chain", family, table, name, old)
        if name == "exit_node":
            for retired in RETIRED.values():
                run(namespace, "nft", "add", "chain", family, table, retired)


def open_namespaces(swarm, stack):
    """Returns the paths of all host and overlay namespaces by (node, where). They stay valid without the daemons."""
    found = {}
    for node in swarm.nodes:
        found[node, "host"] = host(swarm, node)
        process = Path(f"/proc/{swarm.daemon(node)}")
        for mount in (process / "mounts").read_text(encoding="utf-8").split():
            if mount.startswith(f"{swarm.dir / node}/run/netns/"):
                kept = stack.enter_context(open(f"{process}/root{mount}", "rb"))
                found[node, Path(mount).name] = f"/proc/{os.getpid()}/fd/{kept.fileno()}"
    return found


def deploy(swarm):
    """Creates every kind of table. Returns the tasks of the service "web" and the endpoints that lead to them."""
    swarm.ask("m1", "POST", "/networks/create", {"Name": "net", "Driver": "overlay", "EnableIPv6": True})
    swarm.ask("m1", "POST", "/networks/create", {"Name": "idle", "Driver": "overlay", "Attachable": True})
    # The daemon never rewrites the tables of an overlay whose last service is gone.
    (gone,) = answering(swarm, "gone", 1, ["idle"], on=["==w1"])
    wait_reached([gone], inside(gone), vip(swarm, "gone"), 80)
    image = gone["Spec"]["ContainerSpec"]["Image"]
    swarm.inside("w1", "docker", "run", "-d", "--network", "idle", "-p", "8090:80", image)
    swarm.ask("m1", "DELETE", "/services/gone")
    answering(swarm, "sticky", 2, ["net"], published(8081), {"shoal.balance": "source"})
    tasks = answering(swarm, "web", 3, ["net"], published(8080))
    endpoints = [(host(swarm, "hub"), node_address(node), 8080) for node in swarm.nodes]
    endpoints += [(inside(task), vip(swarm, "web"), 80) for task in tasks]
    for endpoint in endpoints:
        wait_reached(tasks, *endpoint)
    return tasks, endpoints


@contextlib.contextmanager
def traffic(tasks, endpoints):
    """Uses one long connection and many short ones on each endpoint. Fails if any request does."""
    over = threading.Event()

    def load(endpoint):
        with dial(*endpoint) as kept:
            first = talk(kept).task
            # timing: the pace of the loop
            while not over.wait(0.01):
                assert talk(kept).task == first and ask(*endpoint).task in ids(tasks)

    with concurrent.futures.ThreadPoolExecutor(len(endpoints)) as pool:
        loads = [pool.submit(load, endpoint) for endpoint in endpoints]
        try:
            yield
            assert_stays("every request is answered", lambda: not any(each.done() for each in loads), 1)
        finally:
            over.set()
            for each in loads:
                each.result()


def fixed_names(namespace):
    """Numbered chains come and go with the tasks, so their current names are left out; their old names are not."""
    return {chain for chain in chains(namespace) if not NUMBERED.fullmatch(chain[2]) and chain[2] not in RETIRED}


@pytest.mark.slow
@pytest.mark.parametrize("how", ["kill", "stop"])
def test_old_chains_are_renamed_under_traffic(make_cluster, how):
    swarm = make_cluster(1, 1)
    tasks, endpoints = deploy(swarm)
    with contextlib.ExitStack() as stack:
        namespaces = open_namespaces(swarm, stack)
        expected = {key: fixed_names(path) for key, path in namespaces.items()}
        assert {c[2] for each in expected.values() for c in each} >= {*OLD_ON_HOST, *OLD_IN_OVERLAY, *OLD_IN_INET}

        def assert_upgraded(node):
            for key, path in namespaces.items():
                if key[0] == node:
                    wait_for(f"only current chains in {key}", lambda k=key, p=path: fixed_names(p) == expected[k],
                             show=lambda k=key, p=path: fixed_names(p) ^ expected[k])

        stack.enter_context(traffic(tasks, endpoints))
        swarm.tool(how, *swarm.nodes)
        for (node, where), path in namespaces.items():
            downgrade(where, path)
            # Running both releases in turn leaves the other one's chains in an overlay's bridge table, empty.
            for family, table, name in expected[node, where]:
                if name == "to_router":
                    run(path, "nft", "add", "chain", family, table, name)
        # The worker starts first, so it has no manager to get the services from.
        swarm.tool("start", "w1")
        assert_upgraded("w1")
        swarm.tool("start", "m1")
        swarm.leader()
        assert_upgraded("m1")

        more = answering(swarm, "later", 2, ["net"], published(8082))
        for node in swarm.nodes:
            wait_reached(more, host(swarm, "hub"), node_address(node), 8082)
            assert ask(host(swarm, "hub"), node_address(node), 8081).client == HUB
            assert_upgraded(node)
        wait_reached(more, inside(tasks[0]), vip(swarm, "later"), 80)


@pytest.mark.slow
@pytest.mark.peers
def test_the_tables_of_a_release_are_replaced_under_traffic(make_cluster, tmp_path):
    def install(source):
        for program in source.glob("shoal*"):
            (tmp_path / program.name).unlink(missing_ok=True)
            shutil.copy(program, tmp_path)

    install(outside.release_programs("c94a4e5"))
    swarm = make_cluster(1, 1, shoald=tmp_path / "shoald")
    swarm.ask("m1", "POST", "/networks/create", {"Name": "net", "Driver": "overlay"})
    answering(swarm, "idle", 0, ["net"], published(8081))
    tasks = answering(swarm, "web", 3, ["net"], published(8080))
    endpoints = [(host(swarm, "hub"), node_address(node), 8080) for node in swarm.nodes]
    endpoints += [(inside(task), vip(swarm, "web"), 80) for task in tasks]
    for endpoint in endpoints:
        wait_reached(tasks, *endpoint)
    install(BIN)

    with traffic(tasks, endpoints):
        for port, node in enumerate(("m1", "w1"), 8082):
            swarm.tool("kill", node)
            swarm.tool("start", node)
            swarm.leader()
            more = answering(swarm, f"after-{node}", 2, ["net"], published(port))
            wait_reached(more, inside(tasks[0]), vip(swarm, f"after-{node}"), 80)
            for entry in swarm.nodes:
                wait_reached(more, host(swarm, "hub"), node_address(entry), port)
                with pytest.raises(ConnectionRefusedError):
                    dial(host(swarm, "hub"), node_address(entry), 8081)
