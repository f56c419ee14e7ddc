"""
The confined git of followed stacks (agent/git), against git-http-backend behind TLS and against sshd.

git-tool calls the engine's functions. It and the servers share a network namespace without a route to anywhere else.
"""

import base64
import contextlib
import ctypes
import errno
import hashlib
import json
import os
import random
import select
import shutil
import socket
import subprocess
import threading
import zlib
from pathlib import Path

import needs
import pytest
from enginelib import BUILD, Daemon
from gitlib import TOKEN, Executable, GitRepository, HttpsServer, Link, SshServer, ssh_key
from registrylib import listen_in
from shimlib import is_gone
from waiting import chosen_seed, wait_for

pytestmark = needs.SHOALD
slow = pytest.mark.slow

TOOL = BUILD / "bin" / "git-tool"
ADDRESS, LINK_LOCAL = "192.0.2.1", "169.254.7.7"
MIB = 1 << 20
LIMIT_GIT_HOSTS = 16384
MANY, MANY_AND_LOOPBACK = "m" * 58 + ".test", "l" * 58 + ".test"  # each has 254 addresses


@pytest.fixture(scope="module")
def host(tmp_path_factory):
    """The ID of a process in the namespaces of these tests."""
    etc = tmp_path_factory.mktemp("etc")
    many = "".join(f"192.0.2.{n} {MANY} {MANY_AND_LOOPBACK}\n" for n in range(1, 255))
    (etc / "hosts").write_text(f"{ADDRESS} git.test\n127.0.0.1 inner.test\n{ADDRESS} both.test\n127.0.0.1 both.test\n"
                               f"{many}127.0.0.1 {MANY_AND_LOOPBACK}\n")
    (etc / "resolv.conf").write_text("nameserver 127.0.0.1\n")
    script = (f"ip link set lo up; ip address add {ADDRESS} dev lo; ip address add {LINK_LOCAL} dev lo; "
              "mount --bind hosts /etc/hosts; mount --bind resolv.conf /etc/resolv.conf; echo up; exec cat")
    with subprocess.Popen(["unshare", "--net", "--mount", "sh", "-ec", script], cwd=etc, stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout.readline() == "up\n"
        yield process.pid


@pytest.fixture
def network(host):
    return f"/proc/{host}/ns/net"


@pytest.fixture
def repository(tmp_path):
    made = GitRepository(tmp_path / "served" / "shop.git")
    made.commit({"compose.yaml": "first"}, "Add the shop")
    return made


@pytest.fixture
def https(repository, network):
    with HttpsServer(repository, network, ADDRESS) as server:
        yield server


@pytest.fixture
def ssh(repository, network):
    with SshServer(repository, network, ADDRESS, 22) as server:
        yield server


@pytest.fixture(params=["https", pytest.param("ssh", marks=slow)])
def server(request):
    return request.getfixturevalue(request.param)


class Client:
    def __init__(self, host, directory):
        self.host, self.secret, self.data = host, directory / "credential", directory / "data"
        self.program, self.before = TOOL, "true"  # a shell command in the tool's own mount namespace

    @contextlib.contextmanager
    def started(self, server, **request):
        credential = request.pop("credential", server.credential)
        self.secret.write_bytes(credential if isinstance(credential, bytes) else credential.encode())
        request = {"url": server.url, "credential": str(self.secret), **request}
        shell = ["nsenter", "--net", "--mount", f"--target={self.host}", "unshare", "--mount", "sh", "-ec"]
        with subprocess.Popen([*shell, f'{self.before}; exec "$@"', "sh", self.program, self.data, json.dumps(request)],
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
            yield process
        if process.returncode != -9:
            assert process.returncode == 0
            assert not list(self.data.glob("git/*"))

    def ask(self, server, **request):
        """Returns the result. That of a checkout has `files`, with the content of each."""
        def content(path):
            if path.is_symlink():
                return Link(os.readlink(path))
            return (Executable if path.stat().st_mode & 0o100 else str)(path.read_bytes().decode())

        with self.started(server, **request) as process:
            result = json.loads(process.stdout.readline())
            if tree := result["path"]:
                paths = [Path(parent, name) for parent, dirs, files in os.walk(tree) for name in dirs + files]
                result["files"] = {str(p.relative_to(tree)): content(p) for p in paths
                                   if p.is_symlink() or not p.is_dir()}
        assert TOKEN not in result["error"]
        return result

    def get(self, server, **request):
        result = self.ask(server, **request)
        assert result["status"] == 0, result["error"]
        return result

    def fails(self, code, words, server, **request):
        result = self.ask(server, **request)
        assert (errno.errorcode.get(result["status"]), result["path"]) == (errno.errorcode[code], None), result
        assert words in result["error"]
        return result["error"]


@pytest.fixture
def git(host, tmp_path):
    return Client(host, tmp_path)


def descendants(pid):
    pids = [pid]
    for parent in pids:
        pids += map(int, Path(f"/proc/{parent}/task/{parent}/children").read_text().split())
    return pids[1:]


def commit_of_tree(repository, *entries):
    tree = repository.git("mktree", "--missing", text="".join(f"{entry}\n" for entry in entries))
    repository.reset(commit := repository.git("commit-tree", "-m", "Crafted", tree))
    return commit


def blob(repository, content):
    return repository.git("hash-object", "-w", "--stdin", text=content)


def repeated(repository, content, *counts):
    """Returns a commit of a few objects, whose directories have these numbers of entries at each level."""
    entry = f"100644 blob {blob(repository, content)}"
    for count in counts:
        entry = "040000 tree " + repository.git("mktree", text="".join(f"{entry}\t{i}\n" for i in range(count)))
    return commit_of_tree(repository, f"{entry}\ttop")


# ---- Resolving and checking out ----

def test_a_branch_is_resolved_and_its_commit_checked_out(git, server, repository):
    files = {"compose.yaml": "second", "bin/run": Executable("#!/bin/sh\n"), "link": Link("bin/run")}
    commit = repository.commit(files, "Größer \x1b[2J\u009b now\n\nThe body")
    result = git.get(server)
    assert (result["commit"], result["branch"]) == (commit, "main")
    result = git.get(server, commit=commit)
    assert {name: (type(text), text) for name, text in result["files"].items()} == {
        name: (type(text), text) for name, text in files.items()}
    assert result["subject"] == "Größer  [2J   now"


@slow
def test_only_the_named_branch_matches(git, server, repository):
    wanted = repository.commit({"a": "1"}, branch="live")
    other = repository.commit({"a": "2"}, branch="x/refs/heads/live")
    repository.git("tag", "live", other)
    repository.git("tag", "v1", other)
    assert git.get(server, branch="live")["commit"] == wanted
    git.fails(errno.ENOENT, "has no branch v1", server, branch="v1")
    repository.git("update-ref", "-d", "refs/heads/main")
    git.fails(errno.ENOENT, "has no default branch", server)
    git.fails(errno.ENOENT, "no such repository", server, url=server.url + "x")


@slow
def test_a_commit_is_fetched_after_the_branch_has_moved_unless_it_is_gone(git, server, repository):
    first = repository.tip()
    repository.commit({"compose.yaml": "second"})
    assert git.get(server, commit=first)["files"] == {"compose.yaml": "first"}
    git.fails(errno.ESTALE, "no longer offers", server, commit="1" * 40)


@slow
def test_sha256_and_odd_subjects(git, https, repository):
    other = GitRepository(repository.path.with_name("new.git"), "--object-format=sha256")
    url = https.url.replace("shop", "new")
    for message, subject in (("", ""), ("x" * 50000, "x" * 200), ("x" * 199 + "ä", "x" * 199 + "\ufffd")):
        commit = other.commit({"a": "1"}, message)
        assert git.get(https, url=url)["commit"] == commit
        assert git.get(https, url=url, commit=commit)["subject"] == subject


@slow
def test_scp_syntax(git, ssh, repository):
    assert git.get(ssh, url=f"root@{ADDRESS}:{repository.path}")["commit"] == repository.tip()


@slow
def test_malformed_requests_reach_no_server(git, https):
    error = git.fails(errno.EINVAL, "--credential", https, url=https.url.replace("//", "//me:hunter2@"))
    assert "hunter2" not in error
    git.fails(errno.EINVAL, "invalid branch", https, branch="--help")
    git.fails(errno.EINVAL, "full ID", https, commit="--help")
    assert not https.requests


# ---- Credentials ----

@slow
@pytest.mark.parametrize("save", [
    lambda text: text.replace("\n", "\r\n"), lambda text: "\ufeff" + text.strip(), lambda text: f"\n {text}\n\n",
    lambda text: text.replace("\n", "\r\n").encode("utf-16"),
    lambda text: text.replace("\n-----BEGIN", "-----BEGIN").replace("KEY-----\n1", "KEY-----1")],
    ids=["crlf", "bom", "blank", "utf16", "joined"])
def test_a_credential_works_as_editors_save_it(git, server, save):
    git.get(server, credential=save(server.credential))


@slow
def test_https_logins_and_certificates(git, https, repository, network):
    git.get(https, credential=f"{https.certificate}deploy:{TOKEN}")
    assert https.requests[-1][2] == f"deploy:{TOKEN}"
    git.fails(errno.EACCES, "authentication failed", https, credential=f"wrong\n{https.certificate}")
    git.fails(errno.EACCES, "authentication failed", https, credential=https.certificate)
    https.requests.clear()
    git.fails(errno.EKEYREJECTED, "certificate is not trusted", https, credential=TOKEN)
    git.fails(errno.EKEYREJECTED, "certificate is not trusted", https, url=https.url.replace(ADDRESS, "both.test"))
    assert not https.requests
    with HttpsServer(repository, network, ADDRESS, token=None) as public:
        (bundle := git.secret.with_name("bundle")).write_text(public.certificate)
        git.before = f"export SSL_CERT_FILE={bundle}"
        git.get(public, credential="")


@slow
def test_ssh_keys_and_host_keys(git, ssh, tmp_path):
    key, public = ssh_key(tmp_path / "other")
    advice = f"`ssh-keyscan -p 22 {ADDRESS}`"
    git.fails(errno.EACCES, "authentication failed", ssh, credential=key + ssh.known_hosts)
    git.fails(errno.EKEYREJECTED, advice, ssh, credential=f"{ssh.key}{ADDRESS} {public}")
    git.fails(errno.EKEYREJECTED, advice, ssh, credential=f"{ssh.key}git.test {public}")
    git.fails(errno.EINVAL, advice, ssh, credential=ssh.key)
    locked = ssh_key(tmp_path / "locked", "-N", "passphrase", "-a", "1")[0]
    git.fails(errno.EINVAL, "has a passphrase", ssh, credential=locked + ssh.known_hosts)
    lines = ssh.credential.splitlines(True)
    git.fails(errno.EINVAL, "is damaged", ssh, credential="".join(lines[:2] + lines[3:]))


@slow
def test_a_redirect_is_not_followed(git, https, repository, network):
    with HttpsServer(repository, network, ADDRESS, name="other.test") as other:
        https.intercept = lambda handler, _: (302, {"Location": other.url + handler.path.partition(".git")[2]}, b"")
        git.fails(errno.ENOENT, "redirects", https, credential=https.credential + other.certificate)
        assert not other.requests


@slow
def test_a_server_that_quotes_the_credential_does_not_get_it_into_the_error(git, https):
    def quote(handler, request):
        line = f"ERR bad {TOKEN} in {handler.headers['Authorization']}".encode()
        return 200, {"Content-Type": "application/x-git-upload-pack-advertisement"}, b"%04x%s" % (len(line) + 4, line)

    https.intercept = quote
    assert git.fails(errno.EIO, "bad ***", https).endswith("***=")


# ---- The network ----

@slow
def test_an_unreachable_server_and_one_that_is_silent(git, server, network):
    with listen_in(network, ADDRESS, 0) as silent:
        url = f"{server.url.partition(':')[0]}://{ADDRESS}:{silent.getsockname()[1]}/shop.git"
        git.fails(errno.ETIMEDOUT, "within 0.5 s", server, url=url, timeout_ms=500)
        git.fails(errno.ETIMEDOUT, "within 0.5 s", server, url=url, timeout_ms=500, commit="1" * 40)
    git.fails(errno.EHOSTUNREACH, "unreachable", server, url=url)
    for scoped in (False, True):
        git.fails(errno.EHOSTUNREACH, "resolve", server, url=url.replace(ADDRESS, "absent.test"), scoped=scoped)


@slow
def test_a_scoped_token_cannot_use_loopback_or_link_local_addresses(git, https, repository, network):
    for name in (ADDRESS, "git.test"):
        git.get(https, url=https.url.replace(ADDRESS, name), scoped=True, commit=repository.tip())
    loopback = ["127.0.0.1", "inner.test", "both.test", "localhost", "a.LOCALHOST", "2130706433", "0.0.0.0",
                "[::ffff:127.0.0.1]"]
    for address, names in (("127.0.0.1", loopback), (LINK_LOCAL, [LINK_LOCAL])):
        with HttpsServer(repository, network, address) as inner:
            for name in names:
                git.fails(errno.EPERM, "scoped token", inner, url=inner.url.replace(address, name), scoped=True)
            git.fails(errno.EPERM, "scoped token", inner, scoped=True, commit=repository.tip())
            assert not inner.requests
            git.get(inner)


@slow
def test_git_resolves_only_the_checked_addresses_for_a_scoped_token(git, https):
    url = https.url.replace(ADDRESS, "git.test")
    with https.holding() as arrived, git.started(https, url=url, scoped=True) as process:
        arrived()
        etc = Path(f"/proc/{descendants(process.pid)[-1]}/root/etc")
        assert (etc / "hosts").read_text().split() == [ADDRESS, "git.test"]
        assert (etc / "nsswitch.conf").read_text() == "hosts: files\n"


@slow
def test_the_addresses_that_git_may_try_are_limited(git, repository, network):
    with HttpsServer(repository, network, ADDRESS, name=MANY) as https:
        url = https.url.replace(ADDRESS, MANY)
        git.fails(errno.EPERM, "scoped token", https, url=url.replace(MANY, MANY_AND_LOOPBACK), scoped=True)
        with https.holding() as arrived, git.started(https, url=url, scoped=True) as process:
            arrived()
            hosts = Path(f"/proc/{descendants(process.pid)[-1]}/root/etc/hosts").read_text().strip()
    assert LIMIT_GIT_HOSTS - 100 < len(hosts) <= LIMIT_GIT_HOSTS
    assert {line.split()[1] for line in hosts.splitlines()} == {MANY}


@slow
def test_the_daemons_proxy_is_used_and_does_not_see_the_credential(git, repository, network):
    heads = []

    def tunnel(listener, port):
        with listener.accept()[0] as client, contextlib.suppress(OSError):
            heads.append(client.recv(4096).decode())
            client.sendall(b'HTTP/1.1 407 Log in\r\nProxy-Authenticate: Basic realm="p"\r\nContent-Length: 0\r\n\r\n')
            heads.append(client.recv(4096).decode())
            with open(network, "rb") as namespace:
                assert ctypes.CDLL(None).setns(namespace.fileno(), 0) == 0
            with socket.create_connection((ADDRESS, port)) as target:
                client.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
                while data := (ready := select.select([client, target], [], [])[0][0]).recv(65536):
                    (target if ready is client else client).sendall(data)

    with HttpsServer(repository, network, ADDRESS, name="far.test") as far, listen_in(network, ADDRESS, 0) as listener:
        proxy = f"http://me:pr0xy-password@{ADDRESS}:{listener.getsockname()[1]}"
        threading.Thread(target=tunnel, args=(listener, far.port), daemon=True).start()
        git.get(far, proxy=proxy, no_proxy="192.0.2.0/24")
        assert not heads
        git.get(far, url=far.url.replace(ADDRESS, "far.test"), proxy=proxy, scoped=True)
    assert heads[0].startswith(f"CONNECT far.test:{far.port} ")
    assert base64.b64encode(b"me:pr0xy-password").decode() in heads[1]
    assert "\nAuthorization" not in "".join(heads)


# ---- Confinement ----

@slow
def test_git_has_no_privileges_and_no_host_files_and_dies_with_its_caller(git, https, repository):
    with https.holding(b"want ") as arrived, git.started(https, commit=repository.tip()) as process:
        arrived()
        pids = descendants(process.pid)
        jailed = [Path(f"/proc/{pid}") for pid in pids[2:]]  # after the supervisor and the init process
        assert len(jailed) >= 2
        secrets = [TOKEN.encode(), base64.b64encode(f"x-access-token:{TOKEN}".encode())]
        readable = [p / name for p in jailed for name in ("cmdline", "environ")]
        for path in readable + [p for p in git.data.rglob("*") if p.is_file()]:
            assert not any(secret in path.read_bytes() for secret in secrets), path
        for p in jailed:
            status = dict(line.split(":\t", 1) for line in (p / "status").read_text().splitlines() if ":\t" in line)
            assert "0" not in status["Uid"].split() + status["Gid"].split()
            assert (int(status["CapBnd"], 16), status["NoNewPrivs"], status["Seccomp"]) == (0, "1", "2")
        root = jailed[0] / "root"
        assert set(os.listdir(root)) <= {"dev", "etc", "git", "home", "lib", "lib64", "libexec", "tree", "usr"}
        assert set(os.listdir(root / "usr")) <= {"lib", "lib64", "libexec", "local"}
        assert set(os.listdir(root / "etc")) == set("hosts ld.so.cache nsswitch.conf passwd resolv.conf ssl".split())
        mounts = [line.split() for line in (jailed[0] / "mounts").read_text().splitlines()]
        assert [m[1] for m in mounts if m[3].startswith("rw")] == ["/git"]
        process.kill()
        wait_for("git has ended", lambda: all(is_gone(pid) for pid in pids))

    (left,) = git.data.glob("git/*")
    (git.data.parent / "daemon.json").write_text("{}")
    daemon = Daemon(git.data.parent)
    daemon.start()
    try:
        wait_for("the daemon has removed the checkout", lambda: not left.exists())
    finally:
        daemon.close()


@slow
def test_a_cancelled_checkout_reports_nothing_and_leaves_nothing(git, https, repository):
    with https.holding(b"want ") as arrived, git.started(https, commit=repository.tip()) as process:
        arrived()
        pids = descendants(process.pid)
        assert process.communicate(timeout=60)[0] == ""
        assert all(is_gone(pid) for pid in pids)


@slow
def test_links_and_attributes_neither_read_nor_change_host_files(git, https, repository, tmp_path):
    (private := tmp_path / "private").write_text("* eol=crlf\n")
    files = {"sub/.gitattributes": Link(private), "sub/text": "a\n", "link": Link(private), "id": "$Id$", "wide": "w",
             ".gitattributes": "id ident filter=other\nwide working-tree-encoding=UTF-32\n"}
    assert git.get(https, commit=repository.commit(files))["files"] == {"compose.yaml": "first", **files}
    inner = repository.git("mktree", text=f"100644 blob {blob(repository, 'new')}\tprivate\n")
    link = f"120000 blob {blob(repository, str(tmp_path))}"
    git.ask(https, commit=commit_of_tree(repository, f"{link}\tsame", f"040000 tree {inner}\tsame"))
    assert private.read_text() == "* eol=crlf\n"
    for name in (".git", ".."):
        commit = commit_of_tree(repository, f"040000 tree {inner}\t{name}")
        git.fails(errno.ENOTSUP, "invalid path", https, commit=commit)


@slow
def test_submodules_and_lfs_are_refused(git, https, repository):
    commit = repository.commit({".gitattributes": "*.bin filter=lfs\n"})
    git.get(https, commit=commit)
    git.fails(errno.ENOTSUP, "data/a.bin is in Git LFS", https, commit=repository.commit({"data/a.bin": "pointer"}))
    git.fails(errno.ENOTSUP, "theme is a submodule", https,
              commit=commit_of_tree(repository, f"160000 commit {commit}\ttheme"))


@slow
def test_a_release_uses_the_hosts_git_and_ssh_and_says_if_they_are_missing(git, ssh, tmp_path):
    for name in ("bin", "lib", "libexec"):
        (tmp_path / name).mkdir()
    shutil.copy("/bin/false", tmp_path / "libexec" / "ssh")
    git.program = shutil.copy(TOOL, tmp_path / "bin")
    git.before = "export GIT_EXEC_PATH=/absent GIT_SSH_COMMAND=false"
    git.get(ssh)
    for program, package in (("git", "git"), ("ssh", "openssh-client")):
        git.before = (f"for p in /usr/local/bin/{program} /usr/bin/{program}; do "
                      "[ ! -e $p ] || mount --bind /dev/null $p; done")
        git.fails(errno.ENOPKG, f"install the package {package} on each manager", ssh)


# ---- Limits ----

@slow
def test_a_small_pack_cannot_expand_beyond_the_limits(git, https, repository):
    git.fails(errno.EFBIG, "100000 files or 512 MiB", https, commit=repeated(repository, "x" * MIB, 513))
    git.fails(errno.EFBIG, "100000 files or 512 MiB", https, commit=repeated(repository, "", *[100] * 5))
    commit = repeated(repository, "x" * MIB, 2)
    git.get(https, commit=commit, max_bytes=2 * MIB)
    git.fails(errno.EFBIG, "too large", https, commit=commit, max_bytes=2 * MIB - 1)
    git.get(https, commit=repository.commit({"d/" * 511 + "ab": "deep"}))
    git.fails(errno.ENOTSUP, "too long", https, commit=repository.commit({"d/" * 511 + "abc": "deep"}))
    git.fails(errno.ENOTSUP, "too long", https,
              commit=commit_of_tree(repository, f"100644 blob {blob(repository, '')}\t{'n' * 20000}"))


@slow
def test_a_large_pack_is_stopped_and_a_full_disk_is_not_the_commits_fault(git, https, repository):
    small = repeated(repository, "x" * MIB, 20)
    noise = random.Random(chosen_seed())
    large = repository.commit({"top": None, **{str(i): noise.randbytes(MIB) for i in range(9)}})
    git.fails(errno.EFBIG, "File too large", https, commit=large, max_bytes=MIB)
    git.data.mkdir(exist_ok=True)
    git.before = f"mount -t tmpfs -o size=8m none {git.data}"
    for commit in (small, large):
        git.fails(errno.ENOSPC, "lacks the space", https, commit=commit)


@slow
def test_a_delta_cannot_take_more_memory_than_the_limit(git, https, repository):
    """The pack has a blob of 64 KiB, and a delta that repeats it to 1 GiB (gitformat-pack(5))."""
    delta = b"\x80\x80\x04" + b"\x80\x80\x80\x80\x04" + b"\x80" * 16384
    base = bytes(65536)
    pack = (b"PACK\0\0\0\2\0\0\0\2" + b"\xb0\x80\x20" + zlib.compress(base) + b"\xf8\x80\x08" +
            hashlib.sha1(b"blob 65536\0" + base).digest() + zlib.compress(delta))
    lines = [b"packfile\n", b"\1" + pack + hashlib.sha1(pack).digest()]
    response = b"0011shallow-info\n0001" + b"".join(b"%04x%s" % (len(line) + 4, line) for line in lines) + b"0000"
    https.intercept = lambda handler, request: b"want " in request and (
        200, {"Content-Type": "application/x-git-upload-pack-result"}, response)
    git.fails(errno.EFBIG, "ut of memory", https, commit=repository.tip())


@slow
def test_the_cpu_time_of_a_poll(git, server):
    """Prints it with -s. SHOAL_POLLS sets the number of polls."""
    polls = int(os.environ.get("SHOAL_POLLS", 3))
    if isinstance(server, HttpsServer):
        git.secret.with_name("bundle").write_text(Path("/etc/ssl/certs/ca-certificates.crt").read_text() +
                                                  server.certificate)
        git.before = f"export SSL_CERT_FILE={git.secret.with_name('bundle')}"
    for credential in [server.credential] + [TOKEN] * isinstance(server, HttpsServer):
        with git.started(server, branch="main", repeat=polls - 1, credential=credential) as process:
            assert [json.loads(process.stdout.readline())["status"] for _ in range(polls)] == [0] * polls
            ticks = Path(f"/proc/{process.pid}/stat").read_text().rpartition(")")[2].split()[11:15]
            assert not (git.data / "git").exists()
        ms = sum(map(int, ticks)) * 1000 / os.sysconf("SC_CLK_TCK") / polls
        print(f"{ms:.0f} ms of CPU for a poll of {server.url}", "with the host's CAs" * (credential == TOKEN))
        assert ms < 1000
