"""
The log drivers local, journald, syslog, gelf and fluentd with test receivers: what they send, what `logs` shows, and
what happens if a receiver is slow or absent. test_log_receivers.py uses real rsyslog and journald.
"""

import gzip
import json
import os
import re
import signal
import socket
import ssl
import struct
import subprocess
import time
from pathlib import Path

import needs
import pytest
from enginelib import IMAGE, kill, shims
from loglib import (Receiver, certificate, drops, flags, gelf_datagrams, gelf_decode, private_daemon, run, run_to_end,
                    tell)
from waiting import assert_stays, wait_for

pytestmark = needs.ENGINE
msgpack = pytest.importorskip("msgpack", reason="needs python3-msgpack")

BOTH = "echo out; echo; read go; echo err >&2"
LONG = "head -c 40000 /dev/zero | tr '\\0' x; echo"
FLOOD = "yes $(head -c 999 /dev/zero | tr '\\0' x) | head -n 20000"  # more than all buffers on the way hold
STAMP = r"\w{3} [ \d]\d \d\d:\d\d:\d\d"
RFC3339 = r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d%s(Z|[+-]\d\d:\d\d)"
CLOSED_PORT = 1999


@pytest.fixture(scope="module")
def daemon(tmp_path_factory):
    with private_daemon(tmp_path_factory.mktemp("engine")) as made:
        yield made


@pytest.fixture
def listen(daemon):
    made = []

    def start(*args, **kwargs):
        made.append(Receiver(daemon, *args, **kwargs))
        return made[-1]

    yield start
    for receiver in made:
        receiver.close()


def forwarder(daemon):
    """Returns the PID of the only forwarder."""
    children = [pid for shim in shims(daemon) for pid in Path(f"/proc/{shim}/task/{shim}/children").read_text().split()]
    found, = [int(pid) for pid in children if Path(f"/proc/{pid}/cmdline").read_bytes() == b"shoal-log\0forward\0"]
    return found


def texts(data):
    return [line.split(b": ", 1)[-1].decode() for line in data.splitlines()]


def unpack(data):
    unpacker = msgpack.Unpacker()
    unpacker.feed(data)
    return list(unpacker)


def running(daemon, name):
    return daemon.docker("inspect", "-f", "{{.State.Running}}", name) == "true"


def tls_server(cert, key, client_ca=None):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(cert, key)
    if client_ca:
        context.verify_mode = ssl.CERT_REQUIRED
        context.load_verify_locations(client_ca)
    return context


# local, and the cache


@pytest.mark.parametrize("driver, prefix, file", [("local", "", "log-local"), ("json-file", "", "*-json.log"),
                                                  ("gelf", "cache-", "log-cache")])
def test_rotated_files_are_compressed_and_read(daemon, name, driver, prefix, file):
    more = {"json-file": ["compress=true"], "gelf": [f"gelf-address=udp://127.0.0.1:{CLOSED_PORT}"]}.get(driver, [])
    container = run(daemon, name, flags(driver, f"{prefix}max-size=20k", f"{prefix}max-file=4", *more), "seq 2000; cat")
    directory = daemon.root / "data/containers" / container
    wait_for("the last line", lambda: daemon.docker("logs", "--tail", "1", name) == "2000")
    wait_for("compression", lambda: sorted(path.name[-4:] for path in directory.glob(f"{file}.*"))
             == ["1.gz", "2.gz", "3.gz"], show=lambda: os.listdir(directory))
    first = int(json.loads(gzip.decompress(next(directory.glob("*.3.gz")).read_bytes()).splitlines()[0])["log"])
    assert first > 1 and daemon.docker("logs", name).split() == [str(n) for n in range(first, 2001)]
    assert daemon.docker("logs", "--tail", "700", name).split() == [str(n) for n in range(1301, 2001)]
    assert bool(daemon.docker("inspect", "-f", "{{.LogPath}}", name)) == (driver == "json-file")

    next(directory.glob("*.3.gz")).write_bytes(b"\x1f\x8b damaged")
    done = daemon.run("logs", name)
    assert done.stdout.split()[-400:] == [str(n) for n in range(1601, 2001)]
    assert done.returncode == 1 and "a compressed file is damaged" in done.stderr


def test_a_follower_misses_nothing_during_rotation_and_compression(daemon, name):
    run(daemon, name, flags("local", "max-size=8k", "max-file=200"),
        "echo 0; read go; for i in $(seq 0 49); do seq $((i * 100 + 1)) $((i * 100 + 100)); usleep 5000; done")
    lines = daemon.client().api.logs(name, stream=True, follow=True)
    assert next(lines) == b"0\n"
    tell(daemon, name)
    assert [int(line) for line in lines] == list(range(1, 5001))


def test_logs_reads_the_cache(daemon, name, listen):
    run(daemon, name, flags("syslog", f"syslog-address={listen('tcp').url}"), "echo old; read go; echo new")
    lines = daemon.client().api.logs(name, stream=True, follow=True)
    assert next(lines) == b"old\n"
    since = f"{time.time():.6f}"
    tell(daemon, name)
    assert list(lines) == [b"new\n"]
    assert daemon.docker("logs", "--since", since, name) == daemon.docker("logs", "--tail", "1", name) == "new"
    assert daemon.docker("logs", "--until", since, name) == "old"


def test_without_a_cache(daemon, name, listen):
    receiver = listen("tcp")
    container = run_to_end(daemon, name, flags("syslog", f"syslog-address={receiver.url}", "cache-disabled=true"),
                           "echo sent")
    assert receiver.expect(1, texts) == ["sent"]
    assert "does not support reading" in daemon.run("logs", name).stderr
    assert not list((daemon.root / "data/containers" / container).glob("log-*"))


# syslog


@pytest.mark.parametrize("transport, options, head", [
    ("tcp", [], f"<%d>{STAMP} TAG\\[\\d+\\]: "),
    ("udp", ["syslog-format=rfc3164"], f"<%d>{STAMP} HOST TAG\\[\\d+\\]: "),
    ("unix", ["syslog-format=rfc5424"], f"<%d>1 {RFC3339 % ''} HOST TAG \\d+ TAG - "),
    ("unixgram", ["syslog-format=rfc5424micro"], f"<%d>1 {RFC3339 % '[.][0-9]{6}'} HOST TAG \\d+ TAG - "),
], ids=["tcp", "udp", "unix", "unixgram"])
def test_syslog_formats(daemon, name, listen, transport, options, head):
    receiver = listen(transport)
    container = run(daemon, name, flags("syslog", f"syslog-address={receiver.url}", "syslog-facility=local3", *options),
                    BOTH)
    head = head.replace("HOST", re.escape(socket.gethostname())).replace("TAG", container[:12])
    receiver.expect(1)
    tell(daemon, name)
    receiver.expect(2)
    assert re.fullmatch(f"{head % 158}out\n{head % 155}err\n", receiver.data().decode())


def test_syslog_default_socket_and_tag_template(daemon, name, listen):
    receiver = listen("unixgram", "/dev/log")
    tag = 'tag={{.Name | upper}}/{{index .ContainerLabels "tier"}}/{{truncate .FullID 4}}'
    container = run_to_end(daemon, name, flags("syslog", tag), "echo hello", "-l", "tier=web")
    line, = receiver.expect(1)
    assert re.fullmatch(f"<30>{STAMP} {name.upper()}/web/{container[:4]}\\[\\d+\\]: hello", line.decode())


def test_syslog_over_tls(daemon, name, listen, tmp_path):
    (cert, key), (client, client_key) = certificate(tmp_path, "server"), certificate(tmp_path, "client")
    receiver = listen("tcp", tls=tls_server(cert, key, client))
    run_to_end(daemon, name, flags("syslog", f"syslog-address=tcp+tls://{receiver.address}", "syslog-format=rfc5424",
                                   f"syslog-tls-ca-cert={cert}", f"syslog-tls-cert={client}",
                                   f"syslog-tls-key={client_key}"), "seq 3000")
    lines = [line.split(b" ", 1) for line in receiver.expect(3000)]
    assert [int(message.split()[-1]) for _, message in lines] == list(range(1, 3001))
    assert all(int(length) == len(message) + 1 for length, message in lines)


def test_tls_verifies_the_receiver(daemon, listen, tmp_path):
    cert, key = certificate(tmp_path, "server", "DNS:elsewhere.invalid")
    receiver = listen("tcp", tls=tls_server(cert, key))

    def error(*options):
        return daemon.run("run", "--rm", "--network", "none", *flags(
            "syslog", f"syslog-address=tcp+tls://{receiver.address}", *options), IMAGE, "echo", "sent").stderr

    assert "not trusted: self-signed certificate" in error("syslog-tls-skip-verify=false")
    assert "not trusted: IP address mismatch" in error(f"syslog-tls-ca-cert={cert}")
    assert "cannot load the CA certificate /missing: No such file" in error("syslog-tls-ca-cert=/missing",
                                                                            "mode=non-blocking")
    assert not receiver.data() and error("syslog-tls-skip-verify=true") == ""
    assert receiver.expect(1, texts) == ["sent"]


# journald


def journal_fields(datagram):
    fields = {}
    while datagram:
        line, datagram = datagram.split(b"\n", 1)
        key, is_text, value = line.partition(b"=")
        if not is_text:
            size, = struct.unpack_from("<Q", datagram)
            value, datagram = datagram[8:8 + size], datagram[9 + size:]
        fields[key.decode()] = value.decode()
    return fields


def test_journald(daemon, name, listen):
    assert "cannot connect to /run/systemd/journal/socket" in daemon.run(
        "run", "--rm", *flags("journald"), IMAGE, "true").stderr
    os.makedirs(daemon.path("/run/systemd/journal"))
    receiver = listen("unixgram", "/run/systemd/journal/socket")
    container = run_to_end(daemon, name, flags("journald", "tag=web", "labels=_a.b-c"), "echo hello >&2",
                           "-l", "_a.b-c=two\nlines")
    fields = journal_fields(wait_for("a message", lambda: receiver.pieces)[0])
    assert len(fields.pop("CONTAINER_LOG_EPOCH")) == 64 and fields.pop("SYSLOG_TIMESTAMP").endswith("Z")
    assert fields == {"MESSAGE": "hello", "PRIORITY": "3", "CONTAINER_ID": container[:12],
                      "CONTAINER_ID_FULL": container, "CONTAINER_NAME": name, "CONTAINER_TAG": "web",
                      "SYSLOG_IDENTIFIER": "web", "IMAGE_NAME": IMAGE, "CONTAINER_LOG_ORDINAL": "1",
                      "A_B_C": "two\nlines"}


# gelf


@pytest.mark.parametrize("options, magic", [([], b"\x1f\x8b"), (["gelf-compression-type=none"], b'{"'),
                                            (["gelf-compression-type=zlib", "gelf-compression-level=9"], b"\x78\xda")])
def test_gelf_over_udp(daemon, name, listen, options, magic):
    receiver = listen("udp")
    script = r"printf 'a\42\377\n\n'; head -c 4000 /dev/urandom | base64 | tr -d '\n'; echo"
    container = run_to_end(daemon, name, flags("gelf", f"gelf-address={receiver.url}", "env-regex=^APP", "labels=_x",
                                               *options), script, "-e", "APP_A=1", "-e", "OTHER=2", "-l", "_x=y")
    wait_for("both messages", lambda: len(gelf_datagrams(receiver.pieces)) == 2)
    short, chunked = gelf_datagrams(receiver.pieces)
    assert len(receiver.pieces) > 3 and short[:2] == chunked[:2] == magic
    assert gelf_decode(chunked)["short_message"] == daemon.client().api.logs(name, tail=1).decode().strip()
    about, message = json.loads(daemon.docker("inspect", name))[0], gelf_decode(short)
    assert message.pop("timestamp") == pytest.approx(time.time(), rel=1e-5)
    assert message == {"version": "1.1", "host": socket.gethostname(), "short_message": 'a"\ufffd', "level": 6,
                       "_container_id": container, "_container_name": name, "_image_id": about["Image"],
                       "_image_name": IMAGE, "_command": f"sh -c {script}", "_tag": container[:12],
                       "_created": about["Created"], "_APP_A": "1", "_x": "y"}


def test_gelf_drops_a_message_with_too_many_chunks(daemon, name, listen):
    """LIMIT_GELF_CHUNKS. Each message carries the command, and each NUL of the text takes six bytes."""
    receiver = listen("udp")
    run_to_end(daemon, name, flags("gelf", f"gelf-address={receiver.url}", "gelf-compression-type=none"),
               "head -c 16000 /dev/zero; echo #" + "x" * 100000)
    report = drops(daemon, name)[-1]
    assert report["dropped"] == "1" and "more than 128 datagrams" in report["reason"] and not receiver.pieces


def test_gelf_over_tcp_gives_up_after_its_retries(daemon, name, listen):
    first = listen("tcp")
    run(daemon, name, flags("gelf", f"gelf-address={first.url}", "gelf-tcp-max-reconnect=0",
                            "gelf-tcp-reconnect-delay=0"), "echo 1 >&2; read go; echo 2; read go; echo 3")
    wait_for("a message", lambda: first.data().endswith(b"\0"))
    assert gelf_decode(first.data()[:-1])["level"] == 3
    first.close()
    tell(daemon, name)
    assert f"cannot send to {first.url}" in wait_for("the report", lambda: drops(daemon, name))[0]["reason"]
    second = listen("tcp", first.where)
    tell(daemon, name)
    daemon.docker("wait", name)
    assert gelf_decode(second.expect(1)[0][:-1])["short_message"] == "3"
    assert drops(daemon, name)[-1]["dropped"] == "1"


# fluentd


def test_fluentd_records_and_partial_messages(daemon, name, listen):
    receiver = listen("tcp", 24224)
    container = run_to_end(daemon, name, flags("fluentd", "env=A"), f"echo out; {LONG}; printf end", "-e", "A=1")
    (tag, when, record, options), *parts, last = receiver.expect(5, unpack)
    assert (tag, options) == (container[:12], {}) and when == pytest.approx(time.time(), rel=1e-5)
    assert record == {"container_id": container, "container_name": f"/{name}", "source": "stdout", "log": "out",
                      "A": "1"}
    assert [(len(r["log"]), r["partial_message"], r["partial_ordinal"], r["partial_last"]) for _, _, r, _ in parts] == [
        (16384, "true", "1", "false"), (16384, "true", "2", "false"), (7232, "true", "3", "true")]
    ids = {r["partial_id"] for _, _, r, _ in parts}
    assert len(ids) == 1 and last[2]["partial_id"] not in ids
    assert (last[2]["log"], last[2]["partial_ordinal"], last[2]["partial_last"]) == ("end", "1", "false")


def test_fluentd_repeats_a_message_that_is_not_acknowledged(daemon, name, listen):
    def respond(piece):
        return msgpack.packb({"ack": unpack(piece)[0][3]["chunk"]}) if len(receiver.pieces) > 1 else b""

    receiver = listen("unix", respond=respond)
    run_to_end(daemon, name, flags("fluentd", f"fluentd-address={receiver.url}", "fluentd-request-ack=true",
                                   "fluentd-read-timeout=500ms", "fluentd-retry-wait=10ms",
                                   "fluentd-sub-second-precision=true"), "echo 1; echo 2")
    messages = unpack(receiver.data())
    assert messages[0] == messages[1] and messages[-1][2]["log"] == "2" and not drops(daemon, name)
    seconds, nanoseconds = struct.unpack(">II", messages[0][1].data)
    stamp = daemon.docker("logs", "-t", name).split()[0]
    assert messages[0][1].code == 0 and stamp == time.strftime(f"%FT%T.{nanoseconds:09}Z", time.gmtime(seconds))


def test_fluentd_gives_up_after_its_retries(daemon, name, listen):
    receiver = listen("tcp")
    run_to_end(daemon, name, flags("fluentd", f"fluentd-address={receiver.url}", "fluentd-request-ack=true",
                                   "fluentd-read-timeout=10ms", "fluentd-retry-wait=1ms", "fluentd-max-retries=2"),
               "echo 1")
    report = drops(daemon, name)[-1]
    assert report["dropped"] == "1" and "no acknowledgement: Connection timed out" in report["reason"]
    assert len(receiver.expect(4, unpack)) == 4  # on the first connection, on a new one, and two retries


def test_fluentd_over_tls_verifies_the_receiver(daemon, listen, tmp_path):
    receiver = listen("tcp", tls=tls_server(*certificate(tmp_path, "server")))
    assert "its certificate is not trusted" in daemon.run(
        "run", "--rm", *flags("fluentd", f"fluentd-address=tls://{receiver.address}"), IMAGE, "true").stderr


def test_fluentd_over_tls(daemon, name, listen, tmp_path):
    """The driver has no option for a CA, so the certificate replaces the host's in the daemon's mount namespace."""
    cert, key = certificate(tmp_path, "server")
    receiver = listen("tcp", tls=tls_server(cert, key),
                      respond=lambda piece: msgpack.packb({"ack": unpack(piece)[0][3]["chunk"]}))
    trusted = os.path.realpath(ssl.get_default_verify_paths().openssl_cafile)
    subprocess.run(daemon.inside("mount", "--bind", cert, trusted), check=True, timeout=30)
    try:
        run_to_end(daemon, name, flags("fluentd", f"fluentd-address=tls://{receiver.address}",
                                       "fluentd-request-ack=true"), "seq 3")
    finally:
        subprocess.run(daemon.inside("umount", trusted), check=True, timeout=30)
    assert [message[2]["log"] for message in unpack(receiver.data())] == ["1", "2", "3"] and not drops(daemon, name)


def test_fluentd_buffer_limit(daemon, name, listen):
    """Without the limit, the 64 MiB of fluentd-async would hold everything."""
    run(daemon, name, flags("fluentd", f"fluentd-address=127.0.0.1:{CLOSED_PORT}", "fluentd-async=true",
                            "fluentd-retry-wait=10ms", "fluentd-buffer-limit=10"), "seq 3000; cat")
    wait_for("the end", lambda: daemon.docker("logs", "--tail", "1", name) == "3000")
    receiver = listen("tcp", CLOSED_PORT)
    receiver.expect(10, unpack)
    daemon.docker("kill", name)
    dropped = int(wait_for("the exit", lambda: not running(daemon, name) and drops(daemon, name))[-1]["dropped"])
    messages = receiver.expect(3000 - dropped, unpack)
    assert dropped > 0 and len(messages) + dropped == 3000
    assert [message[2]["log"] for message in messages[:10]] == [str(n) for n in range(1, 11)]


def test_fluentd_async_starts_without_a_receiver(daemon, name, listen):
    """LIMIT_LOG_BUFFER_ASYNC holds what the default buffer would drop."""
    run(daemon, name, flags("fluentd", f"fluentd-address=127.0.0.1:{CLOSED_PORT}", "fluentd-async=true",
                            "fluentd-retry-wait=10ms", "fluentd-async-reconnect-interval=100ms"),
        FLOOD.replace("20000", "3000") + "; echo end; cat")
    wait_for("the end", lambda: daemon.docker("logs", "--tail", "1", name) == "end")
    receiver = listen("tcp", CLOSED_PORT)
    assert len(receiver.expect(3001, unpack)) == 3001
    before = len(receiver.connections)
    wait_for("a new connection", lambda: tell(daemon, name) or len(receiver.connections) > before)


def test_fluentd_write_timeout(daemon, name, listen):
    receiver = listen("unix")
    receiver.reading.clear()
    run(daemon, name, flags("fluentd", f"fluentd-address={receiver.url}", "fluentd-write-timeout=50ms"), FLOOD)
    wait_for("a second connection", lambda: len(receiver.connections) > 1)


# Slow and absent receivers


def test_an_absent_receiver_fails_the_start_in_blocking_mode(daemon, name):
    result = daemon.run("run", "--name", name, *flags("syslog", f"syslog-address=tcp://127.0.0.1:{CLOSED_PORT}"), IMAGE,
                        "echo", "ran")
    assert result.returncode and not result.stdout and not shims(daemon)
    assert (f"failed to initialize logging driver: cannot connect to tcp://127.0.0.1:{CLOSED_PORT}: Connection refused"
            in result.stderr)


def test_execs_and_health_checks_do_not_use_the_driver(daemon, name, listen):
    receiver = listen("tcp")
    run(daemon, name, flags("syslog", f"syslog-address={receiver.url}"), "echo own; cat", "--health-cmd=echo check",
        "--health-interval=100ms")
    assert daemon.docker("exec", name, "echo", "secret") == "secret"
    wait_for("a check", lambda: daemon.docker("inspect", "-f", "{{.State.Health.Status}}", name) == "healthy")
    assert receiver.expect(1, texts) == ["own"] and len(receiver.connections) == 1
    receiver.close()
    assert daemon.docker("exec", name, "echo", "works") == "works"


@pytest.mark.slow
def test_blocking_mode_loses_nothing(daemon, name, listen):
    """LIMIT_LOG_BLOCKING"""
    receiver = listen("unix")
    receiver.reading.clear()
    run(daemon, name, flags("syslog", f"syslog-address={receiver.url}"), FLOOD)
    wait_for("output", lambda: daemon.docker("logs", "--tail", "1", name))
    assert_stays("it is blocked", lambda: running(daemon, name), 0.5)
    assert len(daemon.docker("logs", name)) < 2 << 20
    receiver.reading.set()
    assert daemon.docker("wait", name) == "0"
    assert len(receiver.expect(20000)) == 20000 and not drops(daemon, name)


@pytest.mark.slow
@pytest.mark.parametrize("command", [["stop", "-t", "0"], ["kill"], ["rm", "-f"]], ids=lambda command: command[0])
def test_a_blocked_container_can_be_ended(daemon, name, listen, command):
    """LIMIT_LOG_HURRY_MS"""
    receiver = listen("unix")
    receiver.reading.clear()
    run(daemon, name, flags("syslog", f"syslog-address={receiver.url}"), "yes")
    wait_for("output", lambda: daemon.docker("logs", "--tail", "1", name))
    helper = Path(f"/proc/{forwarder(daemon)}/cmdline")
    daemon.docker(*command, name)
    wait_for("no processes", lambda: not shims(daemon) and not (helper.exists() and helper.read_bytes()))
    assert int(drops(daemon, name)[-1]["dropped"]) > 0


@pytest.mark.slow
def test_non_blocking_mode_drops_and_counts(daemon, name, listen):
    """LIMIT_LOG_BUFFER_DEFAULT"""
    receiver = listen("unix")
    receiver.reading.clear()
    run(daemon, name, flags("syslog", f"syslog-address={receiver.url}", "mode=non-blocking"),
        FLOOD + "; echo >&2; cat")
    wait_for("the end", lambda: daemon.run("logs", "--tail", "200", name).stderr == "\n")  # the two pipes race
    assert drops(daemon, name)[0]["reason"] == "the receiver is too slow"
    kill(daemon)
    daemon.start()
    wait_for("the new daemon reports them too", lambda: drops(daemon, name))
    receiver.reading.set()
    receiver.expect(1000)
    daemon.docker("kill", name)
    dropped = int(wait_for("the exit", lambda: not running(daemon, name) and drops(daemon, name))[-1]["dropped"])
    # The empty line is not sent, and counts as dropped if it found the buffer full.
    assert dropped > 18000 and len(receiver.expect(20000 - dropped)) + dropped in (20000, 20001)
    assert f"the log driver syslog of container {name} has dropped {dropped} messages" in daemon.log.read_text()


def test_logging_continues_without_the_daemon_and_reconnects(daemon, name, listen):
    """The pause between attempts grows up to LIMIT_LOG_RETRY_MS."""
    first = listen("tcp")
    run(daemon, name, flags("syslog", f"syslog-address={first.url}"), "trap 'echo $((n += 1))' USR1; echo 0; "
        "while :; do sleep 1000 & wait; done")
    pid = int(daemon.docker("inspect", "-f", "{{.State.Pid}}", name))
    first.expect(1)
    kill(daemon)
    try:
        first.close()
        os.kill(pid, signal.SIGUSR1)
        cache = next(path for path in daemon.root.glob("data/containers/*/log-cache"))
        wait_for("the line is cached", lambda: cache.read_text().count("\n") == 2)
        second = listen("tcp", first.where)
        assert second.expect(1, texts) == ["1"]
    finally:
        daemon.start()
    killed = forwarder(daemon)
    os.kill(killed, signal.SIGKILL)
    wait_for("its end", lambda: not Path(f"/proc/{killed}").exists())
    os.kill(pid, signal.SIGUSR1)
    assert second.expect(2, texts) == ["1", "2"] and daemon.docker("logs", name).split() == ["0", "1", "2"]


def test_drops_are_reported_after_an_exit_without_the_daemon(daemon, name):
    run(daemon, name, flags("fluentd", f"fluentd-address=127.0.0.1:{CLOSED_PORT}", "fluentd-async=true"), "seq 7; cat")
    wait_for("output", lambda: daemon.docker("logs", "--tail", "1", name) == "7")
    pid = int(daemon.docker("inspect", "-f", "{{.State.Pid}}", name))
    kill(daemon)
    os.kill(pid, signal.SIGKILL)
    wait_for("the shim's exit", lambda: not shims(daemon))
    daemon.start()
    assert wait_for("the report", lambda: drops(daemon, name))[-1]["dropped"] == "7"


@pytest.mark.slow
def test_a_silent_receiver_times_out(daemon, name, listen):
    """LIMIT_LOG_CONNECT_MS at the start, and LIMIT_LOG_FLUSH_MS at the exit."""
    receiver = listen("tcp")
    receiver.reading.clear()
    daemon.docker("create", "--name", name, *flags("syslog", f"syslog-address=tcp+tls://{receiver.address}"), IMAGE)
    assert "Connection timed out" in daemon.run("start", name).stderr
    start = subprocess.Popen(["docker", "-H", f"unix://{daemon.sock}", "start", name])
    wait_for("a second connection", lambda: len(receiver.connections) == 2)
    daemon.docker("rm", "-f", name)
    assert start.wait(30) != 0
    run_to_end(daemon, name, flags("fluentd", f"fluentd-address={receiver.url}", "fluentd-request-ack=true"), "seq 3")
    assert drops(daemon, name)[-1]["dropped"] == "3"


# The helper process


def test_a_forwarder_on_the_network_has_no_privileges_and_dies_with_its_shim(daemon, name, listen):
    receiver = listen("tcp")
    run(daemon, name, flags("fluentd", f"fluentd-address={receiver.url}", "fluentd-request-ack=true"), "echo 1; cat")
    receiver.expect(1, unpack)  # the forwarder now waits for the receiver, and does not read from the shim
    process = Path(f"/proc/{forwarder(daemon)}")
    status = {key: value.split() for key, value in (line.split(":", 1) for line in (process / "status").open())}
    assert status["Uid"] == status["Gid"] == ["65534"] * 4 and not status["Groups"]
    assert int(status["CapPrm"][0], 16) == 0 and status["NoNewPrivs"] == ["1"]
    assert sorted(os.listdir(process / "fd")) == ["0", "1", "2", "3"] and os.readlink(process / "cwd") == "/"
    os.kill(int(status["PPid"][0]), signal.SIGKILL)
    wait_for("its end", lambda: not (process.exists() and (process / "cmdline").read_bytes()))


# Requests and services


@pytest.mark.parametrize("log, words", [
    (flags("awslogs"), "it must be one of json-file, local, journald, syslog, gelf, fluentd, none"),
    (flags("gelf"), "gelf-address is a required parameter"),
    (flags("journald", "max-size=1m"), "unknown log opt 'max-size' for journald log driver"),
    (flags("local", "tag={{range .ContainerEnv}}x{{end}}"), "range is not supported"),
    (flags("local", "env-regex=("), "env-regex"),
    # The rest would block the event loop: LIMIT_LOG_TAG_STEPS and LIMIT_PATTERN_STEPS.
    (flags("local", "tag={{$x := `a`}}" + "{{$x = print $x $x}}" * 25 + "{{$x = html $x}}" * 20), "too many steps"),
    (flags("local", "tag={{$x := split (pad `a` 999 0) ` `}}" + "{{$y := $x}}" * 99), "too many steps"),
    ((*flags("local", "env-regex=(a|a){12}[bc]"), *(f"-e{'a' * 20}{n}=" for n in range(999))), "too long to match"),
    ((*flags("local", "env=" + "a," * 2000), *(f"-eb{n}=" for n in range(999))), "too long to match"),
], ids=["driver", "address", "option", "tag", "pattern", "large string", "large list", "slow pattern", "many names"])
def test_refused_at_creation(daemon, log, words):
    assert words in daemon.run("create", *log, IMAGE).stderr


def test_a_service(daemon, swarm, name, listen):
    receiver = listen("tcp")
    plugins = json.loads(daemon.docker("node", "inspect", "-f", "{{json .Description.Engine.Plugins}}", "self"))
    advertised = {plugin["Name"] for plugin in plugins if plugin["Type"] == "Log"}
    assert advertised == set(json.loads(daemon.docker("info", "-f", "{{json .Plugins.Log}}"))) == {
        "json-file", "local", "journald", "syslog", "gelf", "fluentd"}
    daemon.docker("service", "create", "--detach", "--no-resolve-image", "--name", name, "--stop-grace-period", "0s",
                  *flags("fluentd", f"fluentd-address={receiver.url}", "labels=com.docker.swarm.service.name"),
                  IMAGE, "sh", "-c", "echo hello; sleep 1000")
    assert receiver.expect(1, unpack)[0][2]["com.docker.swarm.service.name"] == name
    assert daemon.docker("service", "logs", "--raw", name) == "hello"
    daemon.docker("service", "rm", name)
    wait_for("no containers", lambda: not daemon.docker("ps", "-aq"))


@pytest.mark.slow
def test_a_service_gets_the_default_of_the_host(daemon, swarm, name, listen):
    def restart(settings):
        daemon.stop()
        (daemon.root / "daemon.json").write_text(json.dumps(settings))
        daemon.start()
        wait_for("the swarm", lambda: daemon.docker("node", "ls"))

    receiver = listen("tcp")
    restart({"log-driver": "syslog", "log-opts": {"syslog-address": receiver.url, "tag": "host"}})
    container = {"Image": IMAGE, "Command": ["sh", "-c", "echo hello; sleep 1000"], "StopGracePeriod": 0}
    try:
        for suffix, log in (("a", None), ("b", {"Options": {"syslog-facility": "local0"}})):
            daemon.client().api.create_service({"ContainerSpec": container, "LogDriver": log}, name=name + suffix)
        assert sorted(re.findall(r"<(\d+)>.* host\[\d+\]: hello", b"\n".join(receiver.expect(2)).decode())) == [
            "134", "30"]
        assert daemon.docker("service", "logs", "--raw", name + "a") == "hello"
    finally:
        daemon.run("service", "rm", name + "a", name + "b")
        wait_for("no containers", lambda: not daemon.docker("ps", "-aq"))
        restart({})
