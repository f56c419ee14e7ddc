"""
The servers of docs/guide, and the administrator who types its commands.

Each server has its own /etc and /home, with the user `admin`, the real sudo and a real sshd. The guide's serverN is the
node mN of provisionlib.py, whose stand-in for install.sh also takes the place of dpkg.
"""

import contextlib
import http.server
import re
import shutil
import threading

import outside
import pytest
from cloudflarelib import TOKEN
from dnslib import CLOUDFLARE_URL
from manuallib import HOST_COMMANDS, Reader, commands_of
from provisionlib import ARCH, SSHD, Hosts
from registrylib import listen_in
from sampleimage import write_image
from storagelib import SECRET
from swarmimages import shoal
from swarmlib import BIN, TOP
from trafficlib import HUB, host

PAGES = INSTALL, CLUSTER, APPLICATION, DATA, BREAKS = [TOP / f"docs/guide/{name}.md" for name in (
    "install", "cluster", "first-application", "data", "when-it-breaks")]
INSTALLATION = TOP / "docs/reference/installation.md"
UPGRADE = TOP / "docs/tasks/upgrade-shoal.md"
OFFLINE = TOP / "docs/tasks/install-without-internet.md"

# The sections that are not for a reader with three servers, a domain at Cloudflare and a bucket.
OTHER_DNS, NO_DOMAIN, LATER = VARIANTS = (
    "With another DNS provider", "Without a domain", "If you add a skipped step later")
# The sections of INSTALLATION that the guide's first server follows too.
OPTIONS = "Use a separate disk", "Run shoal without sudo", "Use the docker command"
CHAT_PORT = 8065
PATH = "/opt/bin:/usr/local/bin:/usr/bin:/bin:/usr/sbin:/sbin"

# All of these mounts exist only in the server's namespace. Root gets an empty home, and so has no SSH key.
SERVER = """
mkdir /run/etc /run/etc.work {base}/home-{node}
mount -t overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/etc.work etc /etc
mkdir /run/lib /run/lib.work
mount -t overlay -o lowerdir=/var/lib,upperdir=/run/lib,workdir=/run/lib.work lib /var/lib
truncate --size 300M /run/disk
mount --bind {base}/home-{node} /home
mount -t tmpfs log /var/log
mkdir /run/share /run/share.work
mount -t overlay -o lowerdir=/usr/share,upperdir=/run/share,workdir=/run/share.work share /usr/share
mkdir -p /usr/share/shoal/examples /etc/shoal /home/root
cp -r {top}/examples/guestbook /usr/share/shoal/examples
chmod -R a+rX /usr/share/shoal /home
ln -sf {dir}/{node}/daemon.json /etc/shoal/daemon.json
echo '127.0.0.1 localhost {node}' >/etc/hosts
sed -i '/^root:/s|:/root:|:/home/root:|; /^admin:/d' /etc/passwd
groupadd --force --system shoal
useradd --create-home --gid users --password '*' --shell /bin/bash admin
printf '%s\\n' 'Defaults secure_path={path}' 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin
install -d -o admin -m 700 /home/admin/.ssh
install -o admin -m 600 {base}/user /home/admin/.ssh/id_ed25519
install -o admin {base}/known /home/admin/.ssh/known_hosts
{sshd} -f {base}/sshd_config -E /var/log/sshd -oPidFile=none -oSetEnv=PATH={path}
"""

# The packages are installed already, so apt needs no source. PostgreSQL requires the password, as its real image does.
IMAGES = {
    "debian:12-slim": "FROM debian-root\nRUN : >/etc/apt/sources.list",
    "postgres:17": "FROM postgres-root\nCMD /start\nRUN sed -i 's/--auth=trust/--auth-host=scram-sha-256 "
                   "--pwfile=$POSTGRES_PASSWORD_FILE/; s/all trust/all scram-sha-256/' /start",
}

NGINX = "echo '<h1>Welcome to nginx!</h1>' >/tmp/index.html; trap exit TERM; httpd -f -h /tmp & wait"

# The examples' names and addresses, and what the test has in their place.
LOCAL = [
    (r"\bserver(\d)\b", r"m\1"),
    (r"\b192\.0\.2\.", "10.200.0."),
    (r"https://s3\.example\.com", f"http://{HUB}:8333"),
    ("REPOSITORY", "/home/admin/origin"),
    ("/dev/sdb|LABEL=shoal", "/run/disk"),
    ("--snapshot 3f9a61c2", '--snapshot "$STATE"'),
    ("YOUR_KEY", "user-of-s3"),
    ("YOUR_SECRET", SECRET),
    (r"=%s\\n' YOUR_TOKEN", rf"=%s\\nurl=%s\\n' {TOKEN} {CLOUDFLARE_URL}"),
]

# For the commands that contain the first pattern, the part of the output that depends on the scheduler or the load.
UNPREDICTABLE = [
    (" service data$", r"\bm\d\b"),
    (" node upgrade ", r"m2 \(\S+\)"),
]


def build_base_images(swarm, directory):
    """Gives m1 the images that the guestbook would download."""
    shoal(swarm, "m1", "import", outside.debian_archive("gunicorn", "python3-flask", "python3-psycopg2"), "debian-root")
    shoal(swarm, "m1", "import", outside.postgres_archive(swarm.base / "postgres.tar"), "postgres-root")
    for tag, text in IMAGES.items():
        (directory / "Dockerfile").write_text(text)
        shoal(swarm, "m1", "build", "--tag", tag, directory)


def load_nginx(swarm, node):
    """Gives a server the image nginx:alpine, in which BusyBox stands in for nginx."""
    shoal(swarm, node, "load", "--input", write_image("nginx:alpine", swarm.base / "nginx.tar", "sh", "-c", NGINX))


def localized(text):
    for pattern, replacement in LOCAL:
        text = re.sub(pattern, replacement, text)
    return text


def section_steps(page, *titles):
    """Returns the steps under these headings of a page. Without titles, returns all steps but those of VARIANTS."""
    sections = dict(re.findall(r"^##+ ([^\n]*)\n(.*?)(?=^##|\Z)", page.read_text(), re.M | re.S))
    return [step for title in titles or [title for title in sections if title not in VARIANTS]
            for block in re.findall(r"^```console\n(.*?)^```$", sections[title], re.M | re.S)
            for step in commands_of(block)]


def for_servers(printed):
    """Returns (command, expected output, exit status) for the steps of a page, with the test's names and addresses."""
    found = []
    for command, expected in (map(localized, step) for step in printed):
        for words, pattern in UNPREDICTABLE:
            if re.search(words, command):
                expected = re.sub(pattern, "...", expected, flags=re.M)
        if command == "echo $?":
            found[-1] = (*found[-1][:2], int(expected))
        else:
            found.append((command, expected, int("CRITICAL" in expected)))
    return found


def closed_ports():
    """Returns an nftables match for the packets between servers to ports that the guide does not name."""
    ports = re.findall(r"(\d+)/(tcp|udp)", CLUSTER.read_text())
    allowed = ", ".join(f"{protocol} . {port}" for port, protocol in ports)
    return "meta l4proto { tcp, udp } " + " ".join(f"meta l4proto . th {end} != {{ {allowed} }}"
                                                   for end in ("sport", "dport"))


class Servers(Hosts):
    """Hosts without Shoal's programs, and in no swarm."""

    def prepare(self):
        if not shutil.which("sudo"):
            pytest.skip("needs the package sudo")
        self.use_sshd()
        self.base.chmod(0o711)
        self.sh("m1", "shoal swarm leave --force; rm /opt/bin")
        for node in self.nodes:
            self.sh(node, SERVER.format(base=self.base, dir=self.dir, node=node, top=TOP, path=PATH, sshd=SSHD))

    def programs(self, version):
        """Returns the programs in an unpacked release, which has its own HAProxy as the package does."""
        tree = self.base / f"shoal-{version}-linux-{ARCH}"
        if not (tree / "bin").exists():
            outside.shoald_with_haproxy("release", BIN, tree)
            shutil.copytree(super().programs(version), tree / "bin", dirs_exist_ok=True)
        return tree / "bin"

    def tree(self, version):
        installer = super().tree(version) / "install.sh"
        installer.write_text(installer.read_text().replace("the installer prints a line",
                                                           f"Shoal {version} is installed and running."))
        return installer.parent

    def install(self, node, version):
        self.run(node, "sh", self.tree(version) / "install.sh")

    def copy_home(self, source, node, name):
        """Copies a file or directory into the home directory of `admin`."""
        self.sh(node, f"cp -r {source} /home/admin/{name}; chown -R admin /home/admin/{name}")


class Admin(Reader):
    """Types the guide's commands in order. The test calls follow() up to each point where the text asks for more."""

    def __init__(self, servers, env):
        self.servers, self.env, self.left = servers, {"PATH": PATH, "HOME": "/home/admin", **env}, []
        self.log_in("m1")

    def read(self, page, *titles):
        """Turns to a page, or to some of its sections, once all earlier commands have run."""
        self.follow()
        self.left = for_servers(section_steps(page, *titles))

    def log_in(self, node, directory="/home/admin"):
        self.checkout = directory
        self.enter = [self.servers.base / "enter", node, "setpriv", "--reuid=admin", "--regid=users", "--init-groups"]

    def follow(self, until=None):
        """Runs the commands before the next one that contains `until`, or all that are left."""
        while self.left and not (until and until in self.left[0][0]):
            command, expected, status = self.left.pop(0)
            if command.startswith("cd "):
                self.checkout = self.prepare(f"{command}; pwd")
            elif command not in HOST_COMMANDS:
                self.check(command, expected, status)
        assert self.left or not until, f"the guide has no further command with `{until}`"

    def run_next(self, words, *flags):
        """Runs the commands up to and including the next one that contains `words`, and gives that one more flags."""
        self.follow(words)
        command, expected, status = self.left.pop(0)
        self.check(" ".join([command, *flags]), expected, status)


class Chat(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.server.messages.append(self.rfile.read(int(self.headers["Content-Length"])).decode())
        self.send_response_only(204)
        self.end_headers()


@contextlib.contextmanager
def chat_server(servers):
    """Receives the webhook in the hub, and yields the list of its messages."""
    server = http.server.ThreadingHTTPServer((HUB, CHAT_PORT), Chat, bind_and_activate=False)
    server.socket.close()
    server.socket, server.messages = listen_in(host(servers, "hub"), HUB, CHAT_PORT), []
    threading.Thread(target=server.serve_forever, daemon=True).start()
    with server:
        try:
            yield server.messages
        finally:
            server.shutdown()
