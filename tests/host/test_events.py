"""
The events that programs follow: each that docker's reference lists and this host can bring about, with what it says.
"""

import fcntl
import os
import pty
import struct
import subprocess
import termios
import threading

import needs
import pytest
from enginelib import IMAGE, TOP

pytestmark = needs.ENGINE

# The reference's lists, but for what is not tried here: commit, copy, export, prune of
# containers; import, pull, push, save, prune of images; update, remove, prune of networks.
WANTED = {
    "container": {"attach", "create", "destroy", "detach", "die", "exec_create", "exec_detach", "exec_start",
                  "exec_die", "health_status", "kill", "oom", "pause", "rename", "resize", "restart", "start", "stop",
                  "top", "unpause", "update"},
    "image": {"delete", "load", "tag", "untag"},
    "volume": {"create", "mount", "unmount", "destroy", "prune"},
    "network": {"create", "connect", "disconnect", "destroy"},
}


class Listener:
    """All events from now on; `until` waits for one and gives it."""

    def __init__(self, daemon):
        self.seen = []
        self.news = threading.Condition()
        self.live = daemon.client().events(decode=True)
        threading.Thread(target=self.listen, daemon=True).start()

    def listen(self):
        for event in self.live:
            with self.news:
                self.seen.append(event)
                self.news.notify_all()

    def find(self, kind, action, ident=""):
        return [e for e in self.seen if e["Type"] == kind and e["Action"].partition(":")[0] == action
                and ident in (e["Actor"]["ID"], e["Actor"]["Attributes"].get("name"), "")]

    def until(self, kind, action, ident="", seconds=30):
        with self.news:
            assert self.news.wait_for(lambda: self.find(kind, action, ident), seconds), \
                f"no event {kind} {action} {ident} within {seconds} s: {self.actions()}"
            return self.find(kind, action, ident)[-1]

    def actions(self, ident=None):
        return [e["Action"].partition(":")[0] for e in self.seen
                if ident in (None, e["Actor"]["Attributes"].get("name"))]


@pytest.fixture
def events(daemon):
    listener = Listener(daemon)
    yield listener
    listener.live.close()


def attributes(event, *names):
    return tuple(event["Actor"]["Attributes"].get(n) for n in names)


def leave(daemon, path, body=None):
    """A client at a terminal that types the default keys, and what it hears after them."""
    s, _ = daemon.hijack(path, body)
    s.sendall(b"\x10\x11")
    while s.recv(4096):
        pass
    s.close()


def in_a_terminal(daemon, *args):
    """The docker CLI at a terminal of its own; the caller ends it."""
    ours, theirs = pty.openpty()
    fcntl.ioctl(theirs, termios.TIOCSWINSZ, struct.pack("HHHH", 33, 77, 0, 0))
    env = {"PATH": os.environ["PATH"], "HOME": str(daemon.root), "TERM": "xterm"}
    # pylint: disable-next=consider-using-with
    process = subprocess.Popen(["docker", "-H", f"unix://{daemon.sock}", *args], stdin=theirs, stdout=theirs,
                               stderr=theirs, env=env, start_new_session=True)
    os.close(theirs)
    return ours, process


def use_a_container(daemon, events, name):
    """All that can be done to one."""
    volume = name + "-v"
    daemon.docker("volume", "create", volume)
    daemon.docker("create", "--name", name, "-it", "-v", f"{volume}:/v", "-m", "20m", "--memory-swap", "20m",
                  "--health-cmd", "true", "--health-interval", "1s", IMAGE, "sh")
    ours, process = in_a_terminal(daemon, "start", "-ai", name)
    events.until("container", "resize", name)
    events.until("container", "health_status", name)
    daemon.docker("rename", name, name + "-x")
    assert attributes(events.until("container", "rename"), "name", "oldName") == (name + "-x", "/" + name)
    daemon.docker("rename", name + "-x", name)
    for action in ("pause", "unpause", "top"):
        daemon.docker(action, name)
    daemon.docker("update", "--pids-limit", "100", name)
    daemon.run("exec", name, "tail", "-c", "60000000", "/dev/zero")
    events.until("container", "oom", name)
    ident = daemon.client().api.exec_create(name, ["sleep", "100"], tty=True, stdin=True)["Id"]
    leave(daemon, f"/exec/{ident}/start", {"Tty": True})
    assert attributes(events.until("container", "exec_detach"), "execID") == (ident,)
    leave(daemon, f"/containers/{name}/attach?stream=1&stdin=1&stdout=1")
    events.until("container", "detach", name)
    daemon.docker("restart", "-t", "0", name)
    daemon.docker("stop", "-t", "0", name)
    process.wait(30)
    os.close(ours)
    daemon.docker("rm", name)
    daemon.docker("volume", "rm", volume)
    return volume


def use_the_rest(daemon, name):
    daemon.docker("network", "create", name)
    daemon.docker("run", "--rm", "--network", name, IMAGE, "true")
    daemon.docker("network", "rm", name)
    daemon.docker("tag", IMAGE, name + ":1")
    daemon.docker("rmi", name + ":1")
    daemon.docker("volume", "prune", "-f")


def test_the_list_of_the_reference(daemon, events, name):
    volume = use_a_container(daemon, events, name)
    use_the_rest(daemon, name)
    tar = daemon.root / "events.tar"
    subprocess.run([TOP / "deploy" / "mkimage", "events:1", tar, "true"], check=True, timeout=60)
    daemon.docker("load", "-i", str(tar))
    daemon.docker("rmi", "events:1")
    events.until("image", "delete")
    missing = {kind: {a for a in actions if not events.find(kind, a)} for kind, actions in WANTED.items()}
    assert not any(missing.values()), missing
    assert attributes(events.find("volume", "create", volume)[0], "driver") == ("local",)
    mount = events.find("volume", "mount", volume)[0]
    assert attributes(mount, "destination", "driver", "read/write") == ("/v", "local", "true")
    assert attributes(mount, "container") == attributes(events.find("volume", "unmount", volume)[0], "container")
    assert attributes(events.find("container", "resize", name)[0], "height", "width") == ("33", "77")
    assert events.find("image", "load")[0]["Actor"]["ID"].startswith("sha256:")
    assert attributes(events.find("volume", "prune")[0], "reclaimed")[0].isdigit()


def test_a_stop_and_a_restart_in_their_order(daemon, events, name):
    daemon.docker("run", "-d", "--name", name, IMAGE, "sh", "-c",
                  "trap 'exit 4' TERM; sleep 1; echo ready; while :; do sleep 0.1; done")
    assert next(daemon.client().containers.get(name).logs(stream=True)) == b"ready\n"
    daemon.docker("restart", name)
    events.until("container", "restart", name)
    assert events.actions(name) == ["create", "start", "kill", "die", "stop", "start", "restart"]
    assert attributes(events.until("container", "kill", name), "signal") == ("15",)
    die = events.until("container", "die", name)
    assert attributes(die, "exitCode") == ("4",) and int(die["Actor"]["Attributes"]["execDuration"]) in range(1, 60)
    daemon.docker("rm", "-f", name)
    events.until("container", "destroy", name)
    assert events.actions(name)[-3:] == ["kill", "die", "destroy"]
    assert attributes(events.until("container", "kill", name), "signal") == ("9",)


def test_a_volume_without_a_name_comes_and_goes(daemon, events, name):
    daemon.docker("run", "--rm", "--name", name, "-v", "/data", IMAGE, "true")
    mount = events.until("volume", "mount")
    ident = mount["Actor"]["ID"]
    events.until("volume", "destroy", ident)
    assert [e["Action"] for e in events.seen if e["Actor"]["ID"] == ident] == ["create", "mount", "unmount", "destroy"]
