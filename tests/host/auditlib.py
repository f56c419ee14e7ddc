"""
Reading a daemon's audit log.
"""

import contextlib
import json
import urllib.parse

import shoaldlib
from accesslib import exchange
from enginelib import IMAGE


def send(path, *request):
    with contextlib.closing(shoaldlib.Connection(path)) as c:
        return exchange(c, *request)


def audit(path, query="", **filters):
    text = urllib.parse.quote(json.dumps({key: [value] for key, value in filters.items()}))
    r = send(path, "GET", f"/audit?filters={text}&{query}")
    assert r.status == 200, r.body
    return r.json


def service(name, **container):
    return {"Name": name, "Labels": {"com.docker.stack.namespace": "shop"}, "Mode": {"Replicated": {"Replicas": 0}},
            "TaskTemplate": {"ContainerSpec": {"Image": IMAGE, **container}}}


def changes(path, **filters):
    """Returns the changes of the last matching request, with its parts and continued values joined."""
    found = audit(path, **filters)
    parts = found[-found[-1].get("Part", 1):]
    return "\n".join(c for r in parts for c in r.get("Changes", [])).replace("\n...", "").splitlines()
