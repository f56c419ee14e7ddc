"""
Every route with every kind of caller, on a real daemon.

The table below is written from the documentation (api/access/README.md), not derived from api/routes.c. The requests
name objects that do not exist and have malformed bodies, so that those which are admitted change nothing.
"""

import needs
import pytest
import scopelib
from enginelib import TOP
from fakeregistry import FakeRegistry

pytestmark = needs.ENGINE

ADMIN = {"admin"}
HOST_READERS = ADMIN | {"read", "read-only socket"}
EVERYONE = HOST_READERS | {"scoped read", "deploy"}
DEPLOYERS = ADMIN | {"deploy"}

TABLE = [
    (EVERYONE, """
        GET /_ping, HEAD /_ping, GET /version, GET /info, GET /events, GET /watch, GET /swarm, GET /access/ca,
        GET /nodes, GET /nodes/{id}, GET /networks, GET /networks/{id},
        GET /services, GET /services/{id}, GET /services/{id}/logs, GET /services/{id}/autoscale,
        GET /services/{id}/history, GET /services/{id}/logs/search, GET /tasks/{id}/logs/search,
        GET /stacks/{name}/logs, GET /stacks/{name}/logs/search,
        GET /stacks, GET /stacks/{name}, GET /stacks/{name}/versions, GET /quotas, GET /quotas/{name},
        GET /usage/nodes, GET /usage/nodes/{id}, GET /usage/services, GET /usage/services/{id},
        GET /usage/history, GET /usage/nodes/{id}/history, GET /usage/routes/history, GET /usage/services/{id}/history,
        GET /usage/tasks, GET /usage/tasks/{id}, GET /problems, GET /access/self, GET /ui/{name},
        POST /oidc/logout,
        GET /proxy, GET /proxy/nodes, GET /proxy/routes, GET /proxy/logs, GET /proxy/ca, GET /proxy/pauses/{id},
        GET /tasks, GET /tasks/{id}, GET /tasks/{id}/logs,
        GET /secrets, GET /secrets/{id}, GET /configs, GET /configs/{id}, GET /images/{name}/json,
        GET /nodes/{id}/volumes, GET /follows, GET /slots, GET /backup/snapshots,
        GET /services/{id}/protection"""),
    (HOST_READERS, """
        GET /containers/json, GET /containers/{id}/json, GET /containers/{id}/top, GET /containers/{id}/logs,
        GET /containers/{id}/changes, GET /containers/{id}/stats, POST /containers/{id}/wait,
        GET /images/json, GET /images/{name}/history, GET /images/{name}/attestations,
        GET /nodes/{id}/df, GET /nodes/{id}/impact, GET /nodes/{id}/drain, GET /impact,
        GET /volumes, GET /volumes/{name}, GET /plugins, GET /plugins/{name}/json, GET /system/df"""),
    (DEPLOYERS, """
        POST /services/create, POST /services/{id}/update, DELETE /services/{id}, POST /services/{id}/rebalance,
        POST /services/{id}/run, POST /services/{id}/move, POST /services/{id}/failover, POST /services/{id}/cancel,
        POST /services/{id}/backup, POST /services/{id}/restore, POST /services/{id}/verify,
        GET /services/{id}/snapshot-file,
        POST /services/{id}/promote, POST /plan/grants, POST /services/{id}/run/attached,
        POST /proxy/pauses/{id}, DELETE /proxy/pauses/{id}, POST /problems/dismiss,
        POST /services/{id}/bind, POST /services/plan, POST /services/{id}/plan, POST /plan, POST /plan/check,
        PUT /stacks/{name}, DELETE /stacks/{name}, POST /stacks/{name}/rollback, POST /distribution/resolve,
        GET /stacks/{name}/files, PUT /stacks/{name}/files, GET /stacks/{name}/files/archive,
        PUT /follows/{name}, DELETE /follows/{name}, POST /follows/{name}/poll, POST /follows/{name}/resume,
        POST /follows/{name}/retry, POST /follows/{name}/update,
        POST /networks/create, DELETE /networks/{id}, POST /networks/trace, POST /volumes/{name}/remove,
        POST /secrets/create, POST /secrets/{id}/update, DELETE /secrets/{id},
        POST /configs/create, POST /configs/{id}/update, DELETE /configs/{id},
        POST /tasks/{id}/exec, POST /exec/{id}/start, POST /exec/{id}/resize, GET /exec/{id}/json,
        GET /tasks/{id}/archive, PUT /tasks/{id}/archive,
        POST /tasks/{id}/forward, GET /exec/{id}/ws, GET /distribution/{name}/json, POST /auth"""),
    (ADMIN, """
        POST /containers/create, POST /containers/prune, DELETE /containers/{id}, POST /containers/{id}/start,
        POST /containers/{id}/stop, POST /containers/{id}/restart, POST /containers/{id}/kill,
        POST /containers/{id}/pause, POST /containers/{id}/unpause, POST /containers/{id}/update,
        POST /containers/{id}/rename, POST /containers/{id}/resize, POST /containers/{id}/exec,
        POST /containers/{id}/attach, GET /containers/{id}/attach/ws, GET /containers/{id}/export,
        HEAD /containers/{id}/archive, GET /containers/{id}/archive, PUT /containers/{id}/archive,
        POST /images/create, POST /images/load, POST /images/prune, POST /images/{name}/push, POST /images/{name}/tag,
        DELETE /images/{name}, GET /images/get, GET /images/{name}/get, GET /images/search, POST /commit,
        POST /build, POST /build/prune, POST /session, POST /grpc,
        POST /volumes/create, POST /volumes/prune, PUT /volumes/{name}, DELETE /volumes/{name},
        POST /volumes/snapshots/prune,
        POST /volumes/{name}/export, POST /volumes/{name}/import,
        POST /networks/prune, POST /networks/{id}/connect, POST /networks/{id}/disconnect,
        GET /plugins/privileges, POST /plugins/pull, POST /plugins/create, DELETE /plugins/{name},
        POST /plugins/{name}/enable, POST /plugins/{name}/disable, POST /plugins/{name}/upgrade,
        POST /plugins/{name}/push, POST /plugins/{name}/set,
        POST /nodes/{id}/update, POST /nodes/{id}/plan, DELETE /nodes/{id},
        POST /swarm/init, POST /swarm/join, POST /swarm/leave, POST /swarm/update, GET /swarm/unlockkey,
        POST /swarm/unlock, POST /swarm/recover, POST /swarm/backup, POST /swarm/restore,
        POST /swarm/encryption, DELETE /swarm/encryption,
        PUT /quotas/{name}, DELETE /quotas/{name},
        GET /backup, PUT /backup, DELETE /backup, POST /backup/check, POST /backup/rebuild,
        POST /backup/rehearse, POST /backup/password,
        POST /swarm/webhook/test,
        GET /swarm/webhook, POST /swarm/webhook, DELETE /swarm/webhook, POST /proxy, DELETE /proxy,
        POST /proxy/dns, POST /proxy/dns/plan,
        GET /oidc/rules, GET /oidc/rules/{id}, PUT /oidc/rules/{id}, DELETE /oidc/rules/{id},
        GET /tokens, POST /tokens/create, GET /tokens/{id}, DELETE /tokens/{id}, POST /tokens/{id}/certificate,
        POST /tokens/{id}/update, POST /tokens/confirm, GET /people, DELETE /people/{id}, POST /people/{id}/readmit,
        POST /access/ca/rotate, GET /audit"""),
    (set(), "POST /oidc/rules/{id}/token"),  # only for identity tokens
    (set(), "POST /follows/{name}/webhook"),  # only with a signature
    (EVERYONE - {"read-only socket"} | {"none"}, "GET /oidc/login/providers, GET /oidc/login/url, POST /oidc/login"),
]
ADMITTED = {route.strip(): callers for callers, routes in TABLE for route in routes.split(",")}


@pytest.fixture(scope="module")
def host(tmp_path_factory):
    with scopelib.manager(tmp_path_factory.mktemp("roles"), image=False) as made:
        yield made


@pytest.fixture(scope="module")
def registry(host):
    return FakeRegistry(host, 5000)


def test_the_table_lists_every_route():
    """A unit test keeps routes.txt equal to api/routes.c."""
    known = [line.rpartition(" ")[0] for line in (TOP / "tests/unit/api/routes.txt").read_text().splitlines()]
    assert sorted(route.strip() for _, routes in TABLE for route in routes.split(",")) == sorted(known)


CALLERS = {
    "none": lambda host: scopelib.Caller(host),
    "read-only socket": lambda host: scopelib.Caller(host, path=host.read_only),
    "read": lambda host: host.caller("read"),
    "scoped read": lambda host: host.caller("read", "shop"),
    "deploy": lambda host: host.caller("deploy", "shop", grants=["exec"]),
    "admin": lambda host: host.caller("admin"),
}


@pytest.mark.parametrize("kind", CALLERS)
def test_every_route(host, registry, kind):
    caller, wrong = CALLERS[kind](host), []
    for route, admitted in ADMITTED.items():
        name = "shop" if route.split("/")[1] in ("stacks", "quotas", "follows") else f"{registry.name}/x"
        name = "shop_missing" if route.endswith("/remove") else name
        method, path = route.format(id="missing", name=name).split()
        with caller.open(method, path, None if method in ("GET", "HEAD", "DELETE") else b"{") as response:
            got = response.status if response.status in (401, 403) else "admitted"
        unknown = kind == "none" or (not admitted and (kind != "read-only socket" or "/follows" in route))
        want = "admitted" if kind in admitted else 401 if unknown else 403
        if got != want:
            wrong.append(f"{route}: {response.status}, not {want}")
    assert not wrong, "\n".join(wrong)
