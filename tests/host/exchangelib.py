"""
Both ends of one exchange through a proxy, for test_proxy_exchanges.py.

One thread plays the client and the task, so the order of events is exact. An end encodes its message as a list of
parts, and the exchange stops after the part that its stage names. Then the event happens, and the ends report:

    complete     the whole message arrived
    truncated    a part of it arrived, and looked complete
    broken       the client got a part, and an error
    502, ...     the client got this status from the proxy
    unanswered   the client's connection or stream was closed without a response
    refused      the client's stream was refused, which allows it to repeat any request
    closed       the task's connection or stream was closed
    nothing      the task got no request
    forwarded    the task got a request that was not valid or not whole
    repeated     the task got the request twice
    waits        the end noticed nothing
"""

import contextlib
import ctypes
import re
import socket
import ssl
import struct
import threading
import time

import hpack
from waiting import let_pass, wait_for

TIMEOUT_S = 3  # of the routes on which something stalls
PAUSE_S = TIMEOUT_S + 2  # how long an end stalls, or watches that nothing happens
DEADLINE_S = 60
SO_ATTACH_FILTER = 26
HALF = b"x" * 1000
LARGE = 1 << 20  # more than the buffers on the way can hold
# The parts of a message: two of its head, two of its body, and two of what ends it.
HEAD_BEGUN, HEAD, BODY_BEGUN, BODY, TRAILERS_BEGUN, ALL = range(1, 7)
STARTING = threading.Semaphore(4)  # keeps the time between a request and its event far below TIMEOUT_S


def halves(data):
    return [data[:len(data) // 2], data[len(data) // 2:]]


def drop_packets(sock):
    """Makes the socket behave like one on a node without a network: it does not even acknowledge."""
    program = ctypes.create_string_buffer(struct.pack("HBBI", 6, 0, 0, 0))  # BPF_RET 0
    sock.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, struct.pack("HP", 1, ctypes.addressof(program)))


class NotForwarded(Exception):
    """The proxy has passed no request to the task."""


class End:
    """A connection, and what it has received of the other end's message."""

    def __init__(self, sock, is_client):
        self.sock, self.is_client, self.input, self.parts, self.sent = sock, is_client, b"", [], 0
        self.expect_message()

    def expect_message(self):
        self.head, self.length, self.size, self.ended, self.aborted = None, None, 0, False, None

    def write(self, data):
        self.sock.settimeout(DEADLINE_S)
        with contextlib.suppress(ConnectionError, ssl.SSLError):
            self.sock.sendall(data)

    def send(self, parts):
        """Sends the message up to the end of this many parts."""
        data, self.sent = b"".join(self.parts[self.sent:parts]), parts
        self.write(data)

    def receive(self, condition, seconds=DEADLINE_S):
        """Reads until the condition holds, the exchange is aborted, or the time is over."""
        deadline = time.monotonic() + seconds
        while not condition() and not self.aborted:
            self.sock.settimeout(max(deadline - time.monotonic(), 0.001))
            try:
                data = self.sock.recv(1 << 16)
            except TimeoutError:
                break
            except (ConnectionError, ssl.SSLError):
                self.aborted = "reset"
                break
            self.input += data
            self.aborted = None if data else "closed"
            self.parse()
        return condition()

    def close(self):
        self.receive(lambda: False, 0)  # Unread data would turn the FIN into a reset.
        self.sock.close()

    def reset(self):
        self.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self.sock.close()


class Http1(End):
    def compose(self, first, fields, framing, half=HALF):
        """`first` is the method or status. `framing` is "length", "chunks", "close", "tunnel" or None."""
        line = f"{first} / HTTP/1.1" if self.is_client else f"HTTP/1.1 {first} OK"
        fields = {**fields, **{
            "length": {"Content-Length": 2 * len(half)}, "chunks": {"Transfer-Encoding": "chunked"},
            "close": {"Connection": "close"}, "tunnel": {"Connection": "Upgrade", "Upgrade": "websocket"}, None: {},
        }[framing]}
        head = "".join([line, "\r\n", *(f"{name}: {value}\r\n" for name, value in fields.items()), "\r\n"]).encode()
        body = {"chunks": b"%x\r\n%s\r\n" % (len(half), half), None: b""}.get(framing, half)
        ending = [b"0\r\nChecksum:", b" 1\r\n\r\n"] if framing == "chunks" else [b"", b""]
        self.parts, self.sent = [*halves(head), body, body, *ending], 0

    def parse(self):
        head, found, body = self.input.partition(b"\r\n\r\n")
        if not found:
            return
        self.head, head = head.split()[self.is_client].decode(), head.lower()
        if length := re.search(rb"\ncontent-length: (\d+)", head):
            self.size, self.ended = len(body), len(body) == int(length[1])
        elif b"\ntransfer-encoding: chunked" in head:
            self.size = body.count(b"x")
            self.ended = re.search(rb"(^|\n)0+\r\n(.+\r\n)*\r\n$", body[-100:]) is not None
        else:
            self.size = len(body)
            self.ended = self.aborted == "closed" if self.is_client else b"\nupgrade:" not in head
        if self.head == "101":
            self.ended = False

    def expect_message(self):
        super().expect_message()
        self.input = b""

    def fail(self):
        self.write(b"HTTP/1.1 200 OK\r\nno colon\r\n\r\n")

    def cancel(self):
        self.close()


class Http2(End):
    """Ignores the other side's flow control (RFC 9113, section 5.2), so it sends only small bodies."""

    PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
    DATA, HEADERS, RST_STREAM, SETTINGS, PING, WINDOW_UPDATE, CONTINUATION = 0, 1, 3, 4, 6, 8, 9
    END_STREAM, ACK, END_HEADERS = 1, 1, 4
    REFUSED_STREAM, CANCEL = 7, 8

    def __init__(self, sock, is_client):
        super().__init__(sock, is_client)
        self.stream, self.decoder = -1, hpack.Decoder()
        self.is_grpc, self.has_settings = False, False
        window = struct.pack("!I", 1 << 30)
        self.write(self.PREFACE * is_client + self.frame(self.SETTINGS, 0, b"\0\4" + window, 0) +
                   self.frame(self.WINDOW_UPDATE, 0, window, 0))
        self.receive(lambda: self.has_settings)

    def frame(self, kind, flags, data, stream=None):
        return struct.pack("!IBI", len(data) << 8 | kind, flags, self.stream if stream is None else stream) + data

    @staticmethod
    def encode(fields):
        return hpack.Encoder().encode([hpack.NeverIndexedHeaderTuple(*field) for field in fields.items()])

    def compose(self, first, fields, framing, half=HALF):
        fields = {name.lower(): value for name, value in fields.items()}
        self.is_grpc = fields.get("content-type") == "application/grpc"
        self.stream += 2 * self.is_client
        pseudo = {":status": first}
        if self.is_client:
            pseudo = {":method": first, ":scheme": "https", ":path": "/", ":authority": fields.pop("host")}
        if framing == "length":
            fields["content-length"] = 2 * len(half)
        block = self.encode({**pseudo, **fields})
        head = self.frame(self.HEADERS, self.END_HEADERS | (0 if framing else self.END_STREAM), block)
        body = self.frame(self.DATA, 0, half) if framing else b""
        ending = self.frame(self.DATA, self.END_STREAM, b"") if framing else b""
        if framing == "chunks" and not self.is_client:
            trailers = self.encode({"grpc-status" if self.is_grpc else "checksum": "0"})
            ending = self.frame(self.HEADERS, self.END_HEADERS | self.END_STREAM, trailers)
        self.parts, self.sent = [*halves(head), body, body, *halves(ending)], 0

    def parse(self):
        self.input = self.input.removeprefix(self.PREFACE)
        while len(self.input) >= (end := 9 + int.from_bytes(self.input[:3], "big")):
            kind, flags, stream = struct.unpack("!BBI", self.input[3:9])
            data, self.input = self.input[9:end], self.input[end:]
            self.has_settings |= kind == self.SETTINGS
            if kind in (self.SETTINGS, self.PING) and not flags & self.ACK and self.sent != HEAD_BEGUN \
                    and self.sent != TRAILERS_BEGUN:  # in the middle of a frame
                self.write(self.frame(kind, self.ACK, data if kind == self.PING else b"", 0))
            elif kind == self.RST_STREAM and stream == self.stream:
                self.aborted = "refused" if data[-1] == self.REFUSED_STREAM else "reset"
            elif kind in (self.DATA, self.HEADERS):
                self.on_message_frame(stream, flags, dict(self.decoder.decode(data)) if kind else {}, data)

    def on_message_frame(self, stream, flags, fields, data):
        self.stream = stream
        self.size += 0 if fields else len(data)
        if not self.head:
            self.head, self.length = fields.get(":status") or fields[":method"], fields.get("content-length")
        if not flags & self.END_STREAM:
            return
        # Every HTTP/2 library checks the length, and every gRPC client the status.
        if self.length and int(self.length) != self.size or \
                self.is_client and self.is_grpc and fields.get("grpc-status") != "0":
            self.aborted = "reset"
        else:
            self.ended = True

    def fail(self):
        self.write(self.frame(self.DATA, 0, b"", 0) + b"\xff" * 32)

    def cancel(self):
        self.write(self.frame(self.RST_STREAM, 0, struct.pack("!I", self.CANCEL)))


GRPC = {"Content-Type": "application/grpc", "TE": "trailers"}
WEBSOCKET = {"Sec-WebSocket-Key": "dGhlIHNhbXBsZSBub25jZQ==", "Sec-WebSocket-Version": "13"}  # RFC 6455, section 1.3
ACCEPT = {"Sec-WebSocket-Accept": "s3pPLMBiTxaQ9kYGzzhZRbK+xOo="}
# What the client offers in ALPN, and whether the route has protocol=h2c.
PROTOCOLS = {
    "http1": (["http/1.1"], False),
    "http2": (["h2", "http/1.1"], False),
    "h2-only": (["h2"], False),
    "h2c": (["h2", "http/1.1"], True),
    "grpc": (["h2"], True),
    "ws": (["http/1.1"], False),
    "ws-h2c": (["http/1.1"], True),
}
# The framing of the request, and the parts that are sent of it; then the same for the response.
STAGES = {
    "connect": (None, 0, "length", 0),
    "request-head": (None, HEAD_BEGUN, "length", 0),
    "request-length": ("length", BODY_BEGUN, "length", 0),
    "request-chunks": ("chunks", BODY_BEGUN, "length", 0),
    "waiting": (None, ALL, "length", 0),
    "reused": ("length", ALL, "length", 0),  # like "waiting", after another exchange on both connections
    "response-head": (None, ALL, "length", HEAD_BEGUN),
    "response-length": (None, ALL, "length", BODY_BEGUN),
    "response-chunks": (None, ALL, "chunks", BODY_BEGUN),
    "response-close": (None, ALL, "close", BODY_BEGUN),
    "trailers": (None, ALL, "chunks", TRAILERS_BEGUN),
    "tunnel": (None, ALL, "tunnel", BODY_BEGUN),
}


class Exchange:
    """A row of the table, with a host name and a task of its own."""

    def __init__(self, number, protocol, stage, event):
        self.protocol, self.stage, self.event = protocol, stage, event
        self.name, self.host, self.port = f"{protocol} {stage} {event}", f"r{number}.x.test", 10000 + number
        self.source = f"127.1.{number >> 8}.{number & 255}"
        self.alpn, self.h2c = PROTOCOLS[protocol]
        self.timeout_s = TIMEOUT_S if event.endswith(("stalls", "vanishes")) else 3600
        self.idle_timeout_s = 3600 if event == "client-stalls" else self.timeout_s
        self.request, self.request_parts, self.response, self.response_parts = STAGES[stage]
        self.is_websocket = protocol.startswith("ws")
        if protocol == "grpc":
            self.request, self.response = self.request or "chunks", "chunks"
        elif self.is_websocket:
            self.request, self.response = "tunnel", "tunnel"
            self.request_parts = min(self.request_parts, HEAD)
        is_download = event == "client-stalls" and self.response_parts and not self.h2c
        self.half = b"x" * LARGE if is_download else HALF
        # HAProxy forwards a chunk differently if it exceeds a buffer.
        self.request_half = b"x" * 100_000 if (protocol, event) == ("http1", "client-stalls") else HALF
        self.client = self.task = self.listener = self.stack = self.expected = None

    def listen(self):
        """Must precede the proxy's first health check."""
        self.listener = socket.create_server(("127.0.0.1", self.port))
        return self.listener

    def connect(self):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        context.set_alpn_protocols(self.alpn)
        plain = socket.create_connection(("127.0.0.1", 443), DEADLINE_S, (self.source, 0))
        sock = self.stack.enter_context(context.wrap_socket(plain, server_hostname=self.host))
        self.client = (Http2 if sock.selected_alpn_protocol() == "h2" else Http1)(sock, True)

    def accept(self, seconds=DEADLINE_S):
        """Returns the next connection with a request, or None. Health checks send nothing."""
        self.listener.settimeout(seconds)
        with contextlib.suppress(TimeoutError, BlockingIOError):
            while True:
                sock = self.stack.enter_context(self.listener.accept()[0])
                sock.settimeout(DEADLINE_S)
                with contextlib.suppress(ConnectionError):
                    if start := sock.recv(3, socket.MSG_PEEK):
                        return (Http2 if start == b"PRI" and not self.is_websocket else Http1)(sock, False)
        return None

    def begin_request(self, parts):
        fields = {"Host": self.host, **(GRPC if self.protocol == "grpc" else WEBSOCKET if self.is_websocket else {})}
        method = "POST" if self.request in ("length", "chunks") else "GET"
        self.client.compose(method, fields, self.request, self.request_half)
        self.client.send(parts)

    def await_request(self):
        """Waits until the task has what the client has sent, and prepares the response."""
        def is_decided():
            self.task = self.task or self.accept(0.1)
            return self.task or self.client.receive(lambda: self.client.head, 0) or self.client.aborted

        wait_for(f"the request of {self.name}", is_decided, DEADLINE_S)
        if not self.task:
            raise NotForwarded
        is_whole, size = self.client.sent == ALL, len(self.request_half) * (self.client.sent == BODY_BEGUN)
        assert self.task.receive(lambda: self.task.ended if is_whole else self.task.head and self.task.size >= size)
        fields = GRPC if self.protocol == "grpc" else ACCEPT if self.is_websocket else {}
        self.task.compose(101 if self.is_websocket else 200, fields, self.response, self.half)

    def advance(self):
        """Runs the exchange up to its stage."""
        self.connect()
        if self.stage == "reused":
            self.begin_request(ALL)
            self.await_request()
            self.task.send(ALL)
            assert self.client.receive(lambda: self.client.ended)
            for end in self.client, self.task:
                end.expect_message()
        self.begin_request(self.request_parts)
        if self.request_parts >= HEAD:
            self.await_request()
        if self.response_parts and self.half is HALF:
            self.task.send(min(self.response_parts, BODY_BEGUN))
            if self.response_parts >= BODY_BEGUN:
                assert self.client.receive(lambda: self.client.size >= len(HALF)), "the response did not begin"
            self.task.send(self.response_parts)

    def delay(self):
        """Returns the shortest time in which a further piece of the stage's body gets through the proxy."""
        with contextlib.ExitStack() as self.stack:
            self.advance()
            sender, receiver = (self.task, self.client) if self.response_parts else (self.client, self.task)
            sender.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            times = []
            for _ in range(10):
                size, start = receiver.size + len(HALF), time.monotonic()
                sender.write(sender.parts[HEAD])
                assert receiver.receive(lambda: receiver.size >= size)
                times.append(time.monotonic() - start)
            return min(times)

    def patience(self, side):
        return PAUSE_S if "waits" in self.expected[side] else DEADLINE_S

    def client_outcome(self, seconds=None):
        c = self.client
        whole = 2 * len(self.half)
        c.receive(lambda: c.ended or c.head and c.head > "299" or self.is_websocket and c.size == whole,
                  seconds or self.patience(0))
        if c.head and c.head > "299":
            return c.head
        if c.ended or self.is_websocket and c.size == whole:
            return "complete" if c.size == whole else "truncated"
        if not c.aborted:
            return "waits"
        return "broken" if c.head else "refused" if c.aborted == "refused" else "unanswered"

    def task_outcome(self):
        if not self.task:
            return "forwarded" if self.accept(1) else "nothing"
        t = self.task
        is_short = self.client.sent < ALL and not self.is_websocket
        t.receive(lambda: is_short and t.ended, self.patience(1))
        if is_short and t.ended:
            return "truncated"
        return "closed" if t.aborted else "waits"

    def finish(self):
        """Sends the rest of both messages."""
        self.client.send(HEAD if self.is_websocket and not self.response_parts else ALL)
        if self.request_parts < ALL and not (self.is_websocket and self.task):
            self.await_request()

        def respond():
            self.task.send(ALL)
            if self.response == "close":
                self.task.close()

        sender = threading.Thread(target=respond)
        sender.start()
        if self.half is not HALF:
            let_pass(PAUSE_S, "the client does not read")
        outcome = self.client_outcome(DEADLINE_S)
        sender.join()
        return outcome, "complete" if outcome == "complete" else self.task_outcome()

    def on_client_event(self, action):
        if action == "stalls":
            seconds = PAUSE_S if self.expected[0] == "complete" else DEADLINE_S
            if self.half is HALF and (outcome := self.client_outcome(seconds)) != "waits":
                return outcome, self.task_outcome()
            return self.finish()
        if action == "half-closes":
            socket.socket.shutdown(self.client.sock, socket.SHUT_WR)  # The method of TLS would also stop reading.
            if (outcome := self.task_outcome()) == "waits":
                self.task.send(ALL)
            self.task.close()
            return self.client_outcome(DEADLINE_S), outcome
        getattr(self.client, action.removesuffix("s"))()
        return "-", self.task_outcome()

    def on_task_event(self, action):
        if action == "stalls":
            self.client.send(HEAD if self.is_websocket else ALL)
            return self.client_outcome(), self.task_outcome()
        getattr(self.task, action.removesuffix("s"))()
        return self.client_outcome(), "repeated" if self.accept(0) else "-"

    def run(self, expected, report_lost):
        """Returns what the client and the task see. The `expected` patterns decide only how long they wait."""
        self.expected = expected
        actor, _, action = self.event.partition("-")
        with contextlib.ExitStack() as self.stack:
            if self.event == "task-refuses":
                self.listener.close()
            elif actor == "node" and self.stage == "connect":
                drop_packets(self.listener)
            try:
                with STARTING:
                    self.advance()
            except NotForwarded:
                return self.client_outcome(), "nothing"
            if actor == "client":
                return self.on_client_event(action)
            if actor == "none":
                return self.finish()
            if self.stage == "connect":
                self.client.send(HEAD if self.is_websocket else ALL)
            elif actor == "task":
                return self.on_task_event(action)
            else:
                drop_packets(self.task.sock)
                self.client.send(HEAD if self.is_websocket else ALL)
            if action == "down":
                report_lost(self)
            return self.client_outcome(), "-"
