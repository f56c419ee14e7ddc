"""A stack whose Compose file and relative bind sources are in a directory."""

import itertools
import json
import subprocess

import scopelib
from enginelib import IMAGE
from shoaldlib import BUILD

SHOAL = BUILD / "bin/shoal"
NAMES = (f"ship{i}" for i in itertools.count())


def compose(replicas=0, **volumes):
    """Returns a Compose file with one service for each list of mounts. The first of them is on line 3."""
    keys = {"image": IMAGE, "command": ["sleep", "9999"], "stop_grace_period": "0s",
            "deploy": {"replicas": replicas, "update_config": {"monitor": "100ms"}}}
    return "services:\n" + "".join(f"  {name}:\n    {json.dumps({**keys, 'volumes': mounts})}\n"
                                   for name, mounts in volumes.items())


class Stack:
    """A stack with a directory, and a token that is limited to it and has no grants."""

    def __init__(self, host, directory):
        self.host, self.directory, self.name = host, directory, next(NAMES)
        self.admin, self.caller = scopelib.Caller(host, path=host.sock), host.caller("deploy", self.name)
        self.path = f"/stacks/{self.name}"

    def write(self, files):
        for path, text in files.items():
            (self.directory / path).parent.mkdir(parents=True, exist_ok=True)
            (self.directory / path).write_text(text)

    def shoal(self, *args, status=0):
        done = subprocess.run([SHOAL, "-H", f"unix://{self.host.sock}", *args], text=True,
                              capture_output=True, timeout=120, check=False)
        assert done.returncode == status, (done.stdout, done.stderr)
        return done.stdout + done.stderr

    def arguments(self, command, *flags):
        return "stack", command, "-c", str(self.directory / "compose.yaml"), *flags, self.name

    def deploy(self, *flags, status=0):
        return self.shoal(*self.arguments("deploy", "-d", "--resolve-image=never", "-q", *flags), status=status)

    def put(self, body, status=200, query=""):
        got, text = self.caller.ask("PUT", f"{self.path}?resolve-image=never&progress=0&{query}", body)
        assert got == status, text
        return json.loads(text)

    def mounts(self, service="web"):
        return self.admin.get(f"/services/{self.name}_{service}")["Spec"]["TaskTemplate"]["ContainerSpec"]["Mounts"]

    def tasks(self, service):
        return [task["ID"] for task in self.admin.get("/tasks", service=[f"{self.name}_{service}"])]

    def run(self, script, status=0):
        return self.shoal("exec", f"{self.name}_web.1", "sh", "-c", script, status=status)

    def stores(self, digest):
        return self.caller.get(f"{self.path}/files?digest={digest}")["Stored"]
