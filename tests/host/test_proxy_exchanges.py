"""
Exchanges that end badly: what the client and the task see through Shoal's HAProxy, nginx and Traefik.

exchangelib.py explains the protocols, stages and outcomes. All proxies must have the outcome in TABLE, unless
DIFFERENCES lists another one. A difference that no longer occurs is a failure too.
"""

import collections
import contextlib
import itertools
import re
import shutil
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor

import outside
import pytest
from haproxylib import HAPROXY, NEEDS, connect, running_proxy, send
from netnslib import read
from waiting import wait_for

pytest.importorskip("hpack", reason="needs python3-hpack")
import exchange_proxies  # noqa: E402
from exchangelib import Exchange, drop_packets  # noqa: E402

pytestmark = NEEDS
GROUPS = {
    "HTTP": "http1,http2,h2c,grpc", "ALL": "http1,http2,h2c,grpc,ws", "PLAIN": "http1,http2,h2c",
    "FROM-H2": "http2,h2c,grpc", "TO-H1": "http1,http2", "TO-H2": "h2c,grpc",
    "client-leaves": "client-closes,client-resets", "task-leaves": "task-closes,task-resets",
}
# Each line stands for all combinations of its lists. "node-vanishes" drops the task's packets, and with "node-down" the
# managers also report that. An end that has caused the event, or cannot notice it, has the outcome "-".
TABLE = """
stage                          event                      protocol  client      task
connect,request-head           client-leaves              ALL       -           nothing
connect,request-head           client-stalls              ALL       complete    complete
connect                        task-refuses,node-vanishes ALL       503         -
request-head                   client-fails               ALL       -           nothing

request-length                 none,client-stalls         PLAIN     complete    complete
request-length                 client-leaves              PLAIN     -           closed
request-length                 client-cancels             http2,h2c -           closed
request-length                 task-leaves                PLAIN     502         -
request-length                 task-cancels               h2c       502         -
request-length                 task-stalls                PLAIN     504         closed
request-length                 node-vanishes              PLAIN     504         -
request-length                 node-down                  PLAIN     unanswered  -

request-chunks                 none,client-stalls         HTTP      complete    complete
request-chunks                 client-leaves,client-fails HTTP      -           closed
request-chunks                 client-cancels             FROM-H2   -           closed
request-chunks                 task-leaves                HTTP      502         -
request-chunks                 task-cancels               TO-H2     502         -
request-chunks                 task-stalls                HTTP      504         closed
request-chunks                 node-vanishes              HTTP      504         -
request-chunks                 node-down                  HTTP      unanswered  -

waiting,response-head          none                       ALL       complete    complete
waiting,response-head          client-leaves              ALL       -           closed
waiting,response-head          client-cancels             FROM-H2   -           closed
waiting                        client-half-closes         ALL       unanswered  closed
waiting,response-head          task-leaves,task-fails     ALL       502         -
waiting                        task-cancels               TO-H2     502         -
waiting,response-head          task-stalls                ALL       504         closed
waiting,response-head          node-vanishes              ALL       504         -
waiting,response-head          node-down                  ALL       unanswered  -
reused                         none                       HTTP      complete    complete
reused                         task-leaves                HTTP      502         -

response-length                none                       PLAIN     complete    complete
response-length                client-leaves              PLAIN     -           closed
response-length                client-cancels             http2,h2c -           closed
response-length                client-half-closes         PLAIN     broken      closed
response-length                task-leaves                PLAIN     broken      -
response-length                task-cancels               h2c       broken      -
response-length                task-stalls                PLAIN     broken      closed
response-length                node-vanishes,node-down    PLAIN     broken      -
response-length,response-chunks,response-close client-stalls TO-H1  complete    complete

response-chunks,trailers       none                       HTTP      complete    complete
response-chunks,trailers       client-leaves              HTTP      -           closed
response-chunks,trailers       client-cancels             FROM-H2   -           closed
response-chunks,trailers       task-leaves,task-fails     HTTP      broken      -
response-chunks                task-cancels               TO-H2     broken      -
response-chunks,trailers       task-stalls                HTTP      broken      closed
response-chunks,trailers       node-vanishes,node-down    HTTP      broken      -
response-chunks                task-closes                h2-only   broken      -

response-close                 none                       TO-H1     complete    complete
response-close                 client-leaves              TO-H1     -           closed
response-close                 client-cancels             http2     -           closed
response-close                 task-closes                TO-H1     truncated   -
response-close                 task-resets                TO-H1     broken      -
response-close                 task-stalls                TO-H1     broken      closed
response-close                 node-vanishes,node-down    TO-H1     broken      -

tunnel                         none                       ws,ws-h2c complete    complete
tunnel                         client-stalls              ws        complete    complete
tunnel                         client-leaves              ws        -           closed
tunnel                         client-half-closes         ws        broken      closed
tunnel                         task-leaves                ws        broken      -
tunnel                         task-stalls                ws        broken      closed
tunnel                         node-vanishes,node-down    ws        broken      -
"""

# `rows` is a pattern for "PROTOCOL STAGE EVENT", and `outcome` one for "CLIENT TASK". The first match applies.
Difference = collections.namedtuple("Difference", "proxies rows outcome reason")
EARLY = "(request-length|request-chunks|waiting|response-head)"
DIFFERENCES = [Difference(*fields) for fields in (
    ("2.6", "h2-only .*", "505 nothing", "It would end the broken response as if it were complete."),
    ("2.6", "h2c request-chunks .*", "411 nothing", "It would end a broken upload as if it were complete."),
    ("2.6", "grpc request-chunks client-stalls", "504 (truncated|closed)", "Both of the next two apply."),
    ("2.6", ".* request-(length|chunks) client-stalls", "504 closed", "A paused upload counts as the task's silence."),
    ("2.6", "grpc request-chunks client-.*", "- (truncated|closed)",
     "It ends the stream of a broken upload before it resets it, and no gRPC request has a length."),
    ("2.6", f"grpc {EARLY} (task-(closes|resets|fails|cancels)|node-down)", "(refused|502) -",
     "It treats every HTTP/2 request like one on a reused connection."),
    ("2.6", ".* request-.* task-(closes|resets|cancels)", "(unanswered|502) -",
     "It may close the client's connection because it cannot pass on the rest of the body."),
    ("2.6", f".* {EARLY} node-down", "(502|unanswered) -", "It may take the session's end for the task's close."),
    ("2.6 3.0", "(http2|h2c|grpc) connect node-vanishes", "(refused|503) -",
     "It lets an HTTP/2 client repeat a request that reached no task, unless a probe has failed first."),
    ("3.0", f"(http2|h2c|grpc) {EARLY} node-down", "refused -",
     "It has no buffer for a response when it ends a session, and refuses every stream that it has not answered."),
    ("2.6 3.0", "grpc reused task-.*", "refused -", "As below."),
    ("3.0", "(http2|h2c) reused task-.*", "refused -", "As below."),
    ("2.6 3.0", ".* reused task-.*", "unanswered -",
     "The task may have closed an idle connection just then, so the client decides whether to repeat the request."),
    ("2.6 3.0", ".* waiting client-half-closes", "400 closed", "It responds to a client that it takes to have left."),
    ("2.6 3.0", ".* response-close (task-(resets|stalls)|node-.*)", "truncated (-|closed)",
     "It ends a response without a length in the same way whatever the cause; see agent/proxy/config/README.md."),

    ("nginx traefik", ".* node-down", "waits -", "They have no managers that report a lost node."),
    ("nginx traefik", ".* connect task-refuses", "502 -", "HAProxy uses 503 when it could connect to no task."),
    ("traefik", "(h2c|grpc) .* (task-stalls|node-vanishes)", "waits (-|waits)", "Its timeouts do not apply to h2c."),
    ("nginx traefik", ".* connect node-vanishes", "504 -", "HAProxy uses 503 when it could connect to no task."),
    ("nginx", "http[12] trailers task-fails", "complete -", "It skips trailers without checking them."),
    ("traefik", ".* (response-(length|chunks|close)|trailers|tunnel) (task-stalls|node-vanishes)", "waits (-|waits)",
     "It has no timeout once the response has begun."),
    ("traefik", ".* request-.* task-(closes|resets|cancels)", "waits -", "It responds only after the whole body."),
    ("traefik", ".* (waiting|reused|response-head) task-(closes|resets|fails|cancels)", "50[02] -",
     "It uses 500 for errors that are not those of a socket."),
    ("traefik", "(http1|ws) waiting client-half-closes", "499 closed", "It responds to a client that has left."),
    ("traefik", "ws-h2c .*", "500 nothing", "It cannot upgrade a connection to an h2c server."),
)]
QUICK = re.compile("(http2|grpc) (waiting|response-chunks) (client-closes|task-closes|node-down)|ws-h2c .*")


def table_rows():
    """Yields each row's protocol, stage and event, and its outcome."""
    for line in filter(None, TABLE.splitlines()[2:]):
        stages, events, protocols, client, task = (
            ",".join(GROUPS.get(word, word) for word in column.split(",")).split(",") for column in line.split())
        for row in itertools.product(protocols, stages, events):
            yield row, f"{client[0]} {task[0]}"


def check(directory, proxy, start, selected=re.compile(".*")):
    """Runs the selected rows concurrently, and compares all outcomes."""
    rows = [(row, common) for row, common in table_rows() if selected.fullmatch(" ".join(row))]
    exchanges = [Exchange(number, *row) for number, (row, _) in enumerate(rows)]
    own = [d for d in DIFFERENCES if proxy in d.proxies.split()]
    listed = [next((d for d in own if re.fullmatch(d.rows, x.name)), None) for x in exchanges]
    expected = [d.outcome if d else common for d, (_, common) in zip(listed, rows)]
    with start(directory, exchanges) as report_lost, ThreadPoolExecutor(80) as pool:
        seen = list(pool.map(lambda x, outcome: " ".join(x.run(outcome.split(), report_lost)), exchanges, expected))
    wrong = [f"{x.name}: {got}, not {wanted}" for x, got, wanted in zip(exchanges, seen, expected)
             if not re.fullmatch(wanted, got)]
    assert not wrong, "\n".join(wrong)
    occurred = {d for d, got, (_, common) in zip(listed, seen, rows) if got != common}
    return [d for d in own if d not in occurred]


def check_shoal(directory, haproxy, *selected):
    banner = subprocess.check_output([HAPROXY if haproxy == "system" else outside.haproxy(haproxy), "-v"], text=True)
    return check(directory, "2.6" if "version 2." in banner else "3.0",
                 lambda *args: exchange_proxies.shoal(*args, haproxy), *selected)


def test_the_end_of_an_exchange_reaches_its_other_side(tmp_path):
    check_shoal(tmp_path, "system", QUICK)


@pytest.mark.slow
@pytest.mark.parametrize("haproxy", outside.HAPROXIES)
def test_shoal_has_the_outcomes_of_the_table(tmp_path, haproxy):
    assert not check_shoal(tmp_path, haproxy), "these differences no longer occur"


@pytest.mark.slow
@pytest.mark.peers
@pytest.mark.parametrize("name", [
    pytest.param("nginx", marks=pytest.mark.skipif(not shutil.which("nginx"), reason="needs nginx")), "traefik"])
def test_other_proxies_have_the_outcomes_of_the_table(tmp_path, name):
    assert not check(tmp_path, name, getattr(exchange_proxies, name)), "these differences no longer occur"


@pytest.mark.parametrize("haproxy", outside.HAPROXIES)
def test_small_pieces_of_a_stream_are_not_held_back(tmp_path, haproxy):
    rows = [*itertools.product(["http1", "http2", "grpc"], ["request-chunks", "response-chunks"]),
            ("h2c", "response-chunks"), ("http1", "response-close"), ("ws", "tunnel")]
    exchanges = [Exchange(number, *row, "none") for number, row in enumerate(rows)]
    with exchange_proxies.shoal(tmp_path, exchanges, haproxy):
        delays = {x.name: x.delay() for x in exchanges}
    assert max(delays.values()) < 0.15, delays  # Linux holds data that is sent with MSG_MORE for 200 ms.


@pytest.mark.slow
def test_chunked_uploads_are_accepted_as_soon_as_the_tasks_speak_http1(tmp_path):
    with running_proxy(tmp_path) as proxy, connect() as connection:
        proxy.serve("web", "a.test", protocol="h2c")
        proxy.serve("web", "a.test")
        with send(connection, "a.test", headers=["Transfer-Encoding: chunked"], method="POST") as response:
            assert response.status == 200


def test_only_the_requests_of_a_lost_task_are_ended(tmp_path):
    with running_proxy(tmp_path) as proxy, connect() as first, connect() as second:
        proxy.serve("web", "a.test", ["one", "two"])
        with send(first, "a.test", "/stream") as draining, send(second, "a.test", "/stream") as lost:
            kept, ended = (proxy.app(response.headers["App"]) for response in (draining, lost))
            tasks = [{**kept.task, "weight": 0}, {**ended.task, "weight": 0}]
            proxy.serve("web", "a.test", tasks)
            tasks[1]["lost"] = True
            assert len(proxy.serve("web", "a.test", tasks)) == 1 and not proxy.serve("web", "a.test", tasks)
            assert read(second) in (b"", b"[")
            kept.release.set()
            assert draining.read().endswith(b"]")


@pytest.mark.slow
def test_a_replaced_process_closes_the_tunnel_to_a_lost_node_without_a_manager(tmp_path):
    upgrade = b"Connection: upgrade\r\nUpgrade: test\r\n\r\n"
    with running_proxy(tmp_path) as proxy, socket.create_server(("127.0.0.1", 81)) as listener, \
            contextlib.ExitStack() as stack:
        def open_tunnel():
            def request():  # A probe may connect first.
                task = stack.enter_context(listener.accept()[0])
                return task.recv(4096) and task

            client = stack.enter_context(connect())
            client.sendall(b"GET / HTTP/1.1\r\nHost: a.test\r\n" + upgrade)
            task = wait_for("the request", request)
            task.sendall(b"HTTP/1.1 101 Switching Protocols\r\n" + upgrade)
            assert client.recv(4096).startswith(b"HTTP/1.1 101")
            return client, task

        listener.settimeout(30)
        proxy.serve("web", "a.test", [{"port": 81, "weight": 1}])
        (idle_client, idle_task), (client, task) = open_tunnel(), open_tunnel()
        proxy.reload()
        drop_packets(task)
        client.settimeout(120)
        with contextlib.suppress(ConnectionResetError):
            assert client.recv(1) == b""
        idle_task.sendall(b"x")
        assert idle_client.recv(1) == b"x"
