"""
What it takes to save a swarm: a backup of 100,000 tasks while the managers go on answering, and the way
back from one manager of three to a swarm that takes writes. No peer has commands of the kind.
"""

import subprocess
import tempfile
import threading
import time
from pathlib import Path

from agents import BRIEF_TASKS, TASKS, Crowd, alone_again, beat_fast, drain, gone, place
from engines import Refused, wait_until
from measures import FIGURES, NAMES, measure, since_ms, wait_leader

AGENTS, SERVICES = 20, 100  # a few agents: it is the tasks that count
RECOVER_S = 60
PING_S = 0.001

FIGURES.update({
    "backup": ("ms", max),
    "backup_size": ("MB", max),
    "backup_ping": ("ms", max),
    "backup_ping_without": ("ms", max),
    "recovery_write": ("ms", max),
    "recovery_whole": ("ms", max),
})


class Pinger(threading.Thread):
    """Asks a daemon for nothing, over and over: how long it takes at most is how long its loop is held."""

    def __init__(self, api):
        super().__init__(daemon=True)
        self.api, self.longest_ms = api, 0
        self.ending = threading.Event()

    def run(self):
        while not self.ending.wait(PING_S):
            begin = time.perf_counter()
            self.api.ask("GET", "/_ping")
            self.longest_ms = max(self.longest_ms, since_ms(begin))

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.ending.set()
        self.join()


def shoal(target, node, *argv):
    subprocess.run([target.cli, "-H", f"unix://{node.socket}", *argv], check=True,
                   stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)


def back_up(target, node, folder):
    """Its time, its size, and the longest ping meanwhile, and in as long a time without it."""
    file = Path(folder, "backup")
    with Pinger(target.hosts.api(node)) as pinger:
        begin = time.perf_counter()
        shoal(target, node, "swarm", "backup", "--key-file", f"{folder}/key", str(file))
        taken = since_ms(begin)
    with Pinger(target.hosts.api(node)) as without:
        time.sleep(taken / 1000)
    return {"backup": taken, "backup_size": file.stat().st_size / 1e6,
            "backup_ping": pinger.longest_ms, "backup_ping_without": without.longest_ms}


@measure(hosts=1, rounds=5, alone=True)
def backup(target):
    """a swarm of 100,000 running tasks is backed up, and the file read back"""
    hosts, brief = target.hosts, target.brief
    leader = wait_leader(hosts)
    api = hosts.api(leader, 120)
    drain(api)
    if brief:
        beat_fast(api)
    crowd, made = Crowd(target, AGENTS), []
    try:
        crowd.hear_times("joined", "open")
        made = place(api, crowd, target.image, BRIEF_TASKS if brief else TASKS, SERVICES)[0]
        with tempfile.TemporaryDirectory(prefix="shoal-bench-", dir="/var/tmp") as folder:
            while True:
                yield back_up(target, leader, folder)
    finally:
        gone(api, made)
        crowd.close()
        alone_again(api)  # who measures next has the same swarm


# One of three


def is_lost(api):
    try:
        api.ask("GET", "/nodes")
        return False
    except Refused:
        return True


def given_way(api, name):
    """The node of that name, once it has come back as a worker."""
    return next((n for n in api.ask("GET", "/nodes")
                 if n["Description"]["Hostname"] == name and n["Status"]["State"] == "ready"
                 and n["Spec"]["Role"] == "worker"), None)


def promote(api, name):
    while True:
        node = wait_until(f"{name} has given way", lambda: given_way(api, name), 0.05)
        try:
            api.ask("POST", f"/nodes/{node['ID']}/update?version={node['Version']['Index']}",
                    {**node["Spec"], "Role": "manager"})
            return
        except Refused as refusal:
            if "update out of sequence" not in str(refusal):
                raise


@measure(hosts=3, rounds=5, alone=True)
def recovery(target):
    """two of three managers are lost: from `swarm recover` on the third until it has taken a write"""
    hosts = target.hosts
    while True:
        leader = wait_leader(hosts)
        left = next(node for node in hosts.nodes if node is not leader)
        lost = [node for node in hosts.nodes if node is not left]
        for node in lost:
            hosts.kill(node)
        api = hosts.api(left, RECOVER_S)
        wait_until("the swarm is lost", lambda: is_lost(api), 0.05)
        begin = time.perf_counter()
        shoal(target, left, "swarm", "recover")
        made = api.service(next(NAMES), target.image, 0)
        write = since_ms(begin)
        for node in lost:
            node.start()
        for node in lost:
            promote(api, node.name)
        wait_leader(hosts)
        whole = since_ms(begin)
        api.ask("DELETE", f"/services/{made}")
        yield {"recovery_write": write, "recovery_whole": whole}
