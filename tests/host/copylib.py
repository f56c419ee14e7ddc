"""Archives and raw requests for the tests of `cp`."""

import base64
import http.client
import io
import json
import socket
import tarfile
import urllib.parse

MTIME = 1_600_000_000


def member(name, kind=tarfile.REGTYPE, data=b"", **fields):
    info = tarfile.TarInfo(name)
    info.type, info.size, info.mtime = kind, len(data), MTIME
    info.mode = 0o755 if kind == tarfile.DIRTYPE else 0o644
    for key, value in fields.items():
        setattr(info, key, value)
    return info, data


def file(name, data=b"text", **fields):
    return member(name, data=data, **fields)


def directory(name, **fields):
    return member(name, tarfile.DIRTYPE, **fields)


def symlink(name, target):
    return member(name, tarfile.SYMTYPE, linkname=str(target))


def hardlink(name, target):
    return member(name, tarfile.LNKTYPE, linkname=str(target))


def archive(*members, compression="", dialect=tarfile.PAX_FORMAT):
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode=f"w:{compression}", format=dialect) as tar:
        for info, data in members:
            tar.addfile(info, io.BytesIO(data))
    return out.getvalue()


def contents(data):
    """Returns the members of an archive by name, each with the content of a regular file in `pax_headers["data"]`."""
    with tarfile.open(fileobj=io.BytesIO(data)) as tar:
        members = {info.name: info for info in tar}
        for info in members.values():
            info.pax_headers["data"] = tar.extractfile(info).read() if info.isreg() else None
    return members


def target(container, path, **query):
    return f"/containers/{container}/archive?" + urllib.parse.urlencode({"path": path, **query})


def connect(daemon):
    s = socket.socket(socket.AF_UNIX)
    s.settimeout(60)
    s.connect(str(daemon.sock))
    return s


def request(daemon, method, container, path, body=None, **query):
    """Returns the response, whose body has not been read yet."""
    connection = http.client.HTTPConnection("x")
    connection.sock = connect(daemon)
    try:
        connection.request(method, target(container, path, **query), body)
    except BrokenPipeError:
        pass  # the daemon has refused the upload
    return connection.getresponse()


def response(s):
    """Reads a response from a socket, and returns its status and text."""
    answer = http.client.HTTPResponse(s)
    answer.begin()
    return answer.status, answer.read().decode()


def put(daemon, container, path, body, **query):
    answer = request(daemon, "PUT", container, path, body, **query)
    return answer.status, answer.read().decode()


def get(daemon, container, path):
    answer = request(daemon, "GET", container, path)
    data = answer.read()
    assert answer.status == 200, data
    return contents(data)


def read(daemon, container, path):
    (info,) = get(daemon, container, path).values()
    return info.pax_headers["data"]


def stat(daemon, container, path):
    """Returns the decoded header, or the status of an error."""
    answer = request(daemon, "HEAD", container, path)
    if answer.status != 200:
        return answer.status
    return json.loads(base64.b64decode(answer.getheader("X-Docker-Container-Path-Stat"), validate=True))


def begin_put(daemon, container, path, body, sent):
    """Sends the first `sent` bytes of an upload once the daemon is ready for them, and returns the socket."""
    s = connect(daemon)
    s.sendall(f"PUT {target(container, path)} HTTP/1.1\r\nHost: x\r\nContent-Length: {len(body)}\r\n"
              "Expect: 100-continue\r\n\r\n".encode())
    assert s.recv(100) == b"HTTP/1.1 100 Continue\r\n\r\n"
    s.sendall(body[:sent])
    return s
