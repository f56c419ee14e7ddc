"""
Runs a page of docs/tasks as it is printed, in a project directory on the first manager of a new cluster.

The page's code blocks are taken in order. A `console` block is run and compared, as manuallib.py describes. Another
block whose first line is a comment with a file's name, such as `# compose.yaml`, is written to that file. A `diff`
block with such a line changes the file. Other blocks only illustrate.

The pages' serverN is the cluster's Nth node, and 192.0.2.N is its address. `curl` reaches the names below example.com
at the first node, and trusts the proxy's local CA. The hosts have no registry, so IMAGES has substitutes for the
public images. A test fails if it leaves out a command of its page.
"""

import re

import manuallib
import outside
import pytest
from repositorylib import Repository
from sampleimage import write_image
from swarmlib import TOOL, TOP
from trafficlib import node_address
from waiting import wait_for

TASKS = TOP / "docs/tasks"
BLOCK = re.compile(r"^```(\w*)\n(.*?)^```$", re.M | re.S)
FILE_NAME = re.compile(r" ?(?:#|--|//) ([\w./-]+)\n")
PROJECT = "shop"  # the name of the directory, and so of the stack

NGINX_FILES = {
    "etc/nginx/nginx.conf": "user nobody nogroup; pid /tmp/nginx.pid; error_log /dev/stderr; events {}\n"
                            "http { access_log /dev/stdout; include /etc/nginx/conf.d/*.conf; }\n",
    "etc/nginx/conf.d/default.conf": "server { listen 80; root /usr/share/nginx/html; }\n",
    "usr/share/nginx/html/index.html": "<h1>Welcome to nginx!</h1>\n",
    "var/lib/nginx/.keep": "",
}


def nginx(path, files=NGINX_FILES):
    archive = outside.root_archive(path, [outside.debian_program("nginx-light", "/usr/sbin/nginx")], files=files)
    return archive, 'CMD ["nginx", "-g", "daemon off;"]', "EXPOSE 80", "STOPSIGNAL SIGQUIT"


def whoami(path):
    server = 'server { listen 80; return 200 "Hostname: $hostname\\n$request\\n"; }\n'
    return nginx(path, {**NGINX_FILES, "etc/nginx/conf.d/default.conf": server})


def redis(path):
    programs = [outside.debian_program("redis-server", name) for name in ("redis-server", "redis-cli")]
    return (outside.root_archive(path, programs), 'CMD ["redis-server", "--protected-mode", "no"]', "EXPOSE 6379",
            "VOLUME /data", "WORKDIR /data")


def postgres(major):
    return lambda path: (outside.postgres_major_archive(path, major), 'CMD ["/start"]', "EXPOSE 5432",
                         "VOLUME /var/lib/postgresql/data", "STOPSIGNAL SIGINT")


# For an image's name, with or without its tag: a function that writes a root file system, and returns the archive and
# the Dockerfile instructions of the image. Any other image is BusyBox.
IMAGES = {"nginx": nginx, "redis": redis, "postgres:15": postgres(15), "postgres:17": postgres(17),
          "traefik/whoami": whoami}


def page_steps(page):
    """Returns ("run", command, output), ("write", file, text) and ("patch", file, diff) for a page, in order."""
    found = []
    for language, text in BLOCK.findall(page.read_text()):
        if language == "console":
            found += [("run", *step) for step in manuallib.commands_of(text)]
        elif name := FILE_NAME.match(text):
            found.append(("patch" if language == "diff" else "write", name[1], text[name.end():]))
    return found


def patched(text, diff):
    """Applies a diff without line numbers. A line `...` separates its parts, each of which must fit exactly once."""
    for part in re.split(r"^ *\.\.\.\n", diff, flags=re.M):
        old, new = ("".join(line[1:] + "\n" for line in part.splitlines() if line[:1] != other) for other in "+-")
        assert text.count(old) == 1, f"the file has these lines {text.count(old)} times:\n{old}"
        text = text.replace(old, new)
    return text


class Task(manuallib.Reader):
    """The reader of one page. `replacements` has further (pattern, text) pairs for its commands, files and outputs."""

    def __init__(self, base, make_cluster):
        super().__init__(base)
        self.make_cluster, self.home, self.checkout = make_cluster, base, base / PROJECT
        self.checkout.mkdir()
        self.swarm, self.left, self.replacements = None, [], []

    def start(self, name, managers=1, workers=0, *flags, images=(), proxy=False, backups=False):
        """Creates the cluster, with `flags` for its daemons, and provides what the page takes for granted."""
        self.swarm = swarm = self.make_cluster(managers, workers, *flags)
        self.left = page_steps(TASKS / f"{name}.md")
        self.enter = [str(TOOL), "--dir", str(swarm.dir), "in", "m1"]
        for number, node in enumerate(swarm.nodes, 1):
            self.replacements += [(rf"\bserver{number}\b", node), (rf"\b192\.0\.2\.{number}\b", node_address(node))]
        for image in images:
            self.add_image(image)
        if proxy:
            self.prepare("shoal proxy enable")
            self.trust_proxy()
        if backups:
            self.repository = Repository(swarm.base).create().enable(swarm)
        (self.home / ".curlrc").write_text('noproxy = "*"\nconnect-to = "::127.0.0.1:"\n'
                                           f'cacert = "{self.home}/root.pem"\n')
        return swarm

    def use_ssh(self):
        """Lets the page's `ssh admin@SERVER sudo ...` reach the nodes, which must be provisionlib.Hosts."""
        hosts = self.swarm
        hosts.use_sshd()
        (hosts.base / "client/sudo").symlink_to(self.home / "shoal/build/bin/sudo")
        config = hosts.base / "sshd_config"
        config.write_text(config.read_text().replace("PATH=", f"PATH={hosts.base}/client:"))
        self.env["PATH"] = f"{hosts.base}/client:{self.env['PATH']}"
        self.replacements.append(("admin@", "root@"))

    def trust_proxy(self):
        wait_for("the proxy's CA", lambda: self.type("shoal proxy ca >~/root.pem").returncode == 0, 60)

    def add_image(self, image):
        path = self.swarm.base / "image.tar"
        if write := IMAGES.get(image) or IMAGES.get(image.partition(":")[0]):
            archive, *instructions = write(path)
            changes = " ".join(f"--change '{instruction}'" for instruction in instructions)
            self.prepare(f"shoal import {changes} {archive} {image}")
        else:
            self.prepare(f"shoal load --input {write_image(image, path)}")
        path.unlink()

    def localized(self, text):
        for pattern, replacement in self.replacements:
            text = re.sub(pattern, replacement, text)
        return text

    def write(self, name, text):
        path = self.checkout / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)

    def step(self, status=0):
        """Takes the page's next step. A command must fail if `status` is not 0, or if its output begins with Error."""
        kind, subject, text = self.left.pop(0)
        subject, text = self.localized(subject), self.localized(text)
        if kind != "run":
            self.write(subject, text if kind == "write" else patched((self.checkout / subject).read_text(), text))
        elif subject.startswith("cd "):
            self.checkout = self.checkout / self.prepare(f"{subject}; pwd")
        elif subject not in manuallib.HOST_COMMANDS:
            self.check(subject, text, status)

    def follow(self, until=None):
        """Takes the steps before the next command that contains `until`, or all that are left."""
        while self.left and not (until and self.left[0][0] == "run" and until in self.left[0][1]):
            self.step()
        assert self.left or not until, f"the page has no further command with `{until}`"

    def run_next(self, words, status=0):
        """Takes the steps up to and including the next command that contains `words`."""
        self.follow(words)
        self.step(status)


@pytest.fixture
def task(request, make_cluster):
    failures = request.session.testsfailed
    with manuallib.reader_home() as base:
        reader = Task(base, make_cluster)
        yield reader
    assert request.session.testsfailed > failures or not reader.left, f"the test left out {reader.left}"
