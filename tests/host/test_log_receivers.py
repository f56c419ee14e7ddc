"""The syslog and journald drivers with real rsyslog and systemd-journald, in the daemon's private namespaces."""

import contextlib
import json
import os
import subprocess
import uuid
from pathlib import Path

import needs
import pytest
from loglib import certificate, flags, private_daemon, run, run_to_end, tell
from outside import debian_program
from waiting import wait_for

pytestmark = needs.ENGINE + [pytest.mark.slow]

RSYSLOG_CONF = """
global(workDirectory="DIR" maxMessageSize="64k" defaultNetstreamDriverCAFile="DIR/client.crt"
       defaultNetstreamDriverCertFile="DIR/server.crt" defaultNetstreamDriverKeyFile="DIR/server.key")
module(load="imuxsock" SysSock.Name="/dev/log" SysSock.RateLimit.Interval="0")
module(load="imudp")
module(load="imptcp")
module(load="imtcp" StreamDriver.Name="gtls" StreamDriver.Mode="1" StreamDriver.AuthMode="x509/certvalid")
input(type="imudp" address="127.0.0.1" port="514")
input(type="imptcp" address="127.0.0.1" port="514")
input(type="imptcp" path="/run/stream" unlink="on")
input(type="imtcp" address="127.0.0.1" port="6514")
template(name="fields" type="string" string="%programname%|%syslogfacility-text%|%syslogseverity-text%|%msg%\\n")
action(type="omfile" file="DIR/messages" template="fields")
"""
# Leave the kernel's log and its audit settings alone.
JOURNALD_CONF = """
[Journal]
Storage=volatile
ReadKMsg=no
Audit=
RateLimitBurst=0
ForwardToSyslog=no
ForwardToWall=no
"""


@pytest.fixture(scope="module")
def daemon(tmp_path_factory):
    with private_daemon(tmp_path_factory.mktemp("engine")) as made:
        yield made


@contextlib.contextmanager
def server(daemon, is_ready, *argv):
    process = subprocess.Popen(daemon.inside(*argv), stdin=subprocess.DEVNULL, env={"PATH": os.environ["PATH"]})
    try:
        wait_for(f"{argv[0]} is ready", is_ready)
        yield
    finally:
        process.terminate()
        process.wait(30)


def listeners(daemon):
    """Lists all sockets, because a datagram socket no longer counts as listening once a client has connected."""
    return subprocess.run(daemon.inside("ss", "-Hantux"), capture_output=True, text=True, check=True).stdout


@pytest.fixture(scope="module")
def rsyslog(daemon, tmp_path_factory):
    """Yields the directory with its certificates and its output."""
    program, directory = debian_program("rsyslog", "rsyslogd"), tmp_path_factory.mktemp("rsyslog")
    debian_program("rsyslog-gnutls", "/usr/lib/*/rsyslog/lmnsd_gtls.so")
    certificate(directory, "server")
    certificate(directory, "client")
    (directory / "conf").write_text(RSYSLOG_CONF.replace("DIR", str(directory)))
    with server(daemon, lambda: ":6514" in listeners(daemon) and listeners(daemon).count(":514") == 2,
                program, "-n", "-f", directory / "conf", "-i", directory / "pid"):
        yield directory


@pytest.mark.parametrize("address, form", [
    ("", ""), ("unixgram:///dev/log", ""), ("unix:///run/stream", "rfc3164"), ("udp://127.0.0.1", "rfc3164"),
    ("tcp://127.0.0.1", ""), ("tcp://localhost:514", "rfc5424"), ("tcp+tls://127.0.0.1:6514", "rfc3164"),
    ("tcp+tls://127.0.0.1:6514", "rfc5424micro")])
def test_rsyslog(daemon, rsyslog, name, address, form):
    tls = [f"syslog-tls-ca-cert={rsyslog}/server.crt", f"syslog-tls-cert={rsyslog}/client.crt",
           f"syslog-tls-key={rsyslog}/client.key"] if "tls" in address else []
    run_to_end(daemon, name, flags("syslog", f"syslog-address={address}", f"syslog-format={form}", "tag={{.Name}}",
                                   "syslog-facility=local5", *tls), "echo one two; echo wrong >&2")

    def messages():
        lines = (rsyslog / "messages").read_text().replace("| ", "|").splitlines()
        return sorted(line for line in lines if line.startswith(name))

    wait_for("both messages", lambda: messages() == [f"{name}|local5|err|wrong", f"{name}|local5|info|one two"],
             show=(rsyslog / "messages").read_text)


@pytest.fixture
def journald(daemon):
    """Returns a function that runs journald for the duration of a `with` block."""
    program = debian_program("systemd", "/lib/systemd/systemd-journald")
    settings = Path(daemon.path("/run/systemd/journald.conf.d"))
    settings.mkdir(parents=True)
    (settings / "test.conf").write_text(JOURNALD_CONF)
    (daemon.root / "machine-id").write_text(uuid.uuid4().hex + "\n")
    subprocess.run(daemon.inside("mount", "--bind", daemon.root / "machine-id", "/etc/machine-id"), check=True)
    return lambda: server(daemon, lambda: "/run/systemd/journal/socket" in listeners(daemon), program)


def test_journald(daemon, journald, name):
    def entries(count):
        text = subprocess.run(daemon.inside("journalctl", "--all", "--output=json", f"CONTAINER_NAME={name}"),
                              capture_output=True, text=True, check=False).stdout
        return len(text.splitlines()) == count and [json.loads(line) for line in text.splitlines()]

    with journald():
        container = run(daemon, name, flags("journald", "labels=app.tier"),
                        "echo hello; head -c 20000 /dev/zero | tr '\\0' x; echo; read go; echo later >&2",
                        "-l", "app.tier=web")
        whole, first, last = wait_for("three entries", lambda: entries(3))
    assert (whole["MESSAGE"], whole["PRIORITY"], whole["APP_TIER"]) == ("hello", "6", "web")
    assert whole["SYSLOG_IDENTIFIER"] == whole["CONTAINER_ID"] == container[:12]
    assert first["MESSAGE"] + last["MESSAGE"] == "x" * 20000
    assert first["CONTAINER_PARTIAL_ID"] == last["CONTAINER_PARTIAL_ID"] and "CONTAINER_PARTIAL_ID" not in whole
    assert [(e["CONTAINER_PARTIAL_ORDINAL"], e["CONTAINER_PARTIAL_LAST"], e.get("CONTAINER_PARTIAL_MESSAGE"))
            for e in (first, last)] == [("1", "false", "true"), ("2", "true", None)]

    tell(daemon, name)
    wait_for("the line is cached", lambda: daemon.run("logs", "--tail", "1", name).stderr == "later\n")
    with journald():
        later = wait_for("the entry from while it was down", lambda: entries(4))[-1]
    assert (later["MESSAGE"], later["PRIORITY"]) == ("later", "3")
