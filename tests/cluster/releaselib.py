"""
A web server and a migration for tests of deployments that fail.

The server responds with its variable VERSION, and is ready while /ready exists. Its variable KIND makes it `slow`,
`crashing`, `never-ready` or `turning-unready`.
"""

import contextlib
import http.client

from trafficlib import dial, host, node_address

SERVER = """trap 'exit 0' TERM
mkdir -p /www; echo $VERSION >/www/index.html
case $KIND in slow) sleep 3 & wait;; crashing) sleep 1; exit 3;; esac
[ $KIND = never-ready ] || touch /www/ready
httpd -p 80 -h /www
if [ $KIND = turning-unready ]; then sleep 4 & wait; rm /www/ready; fi
sleep 1000000 & wait"""
# Like Alembic, the migration refuses a schema that is newer than itself.
MIGRATION = '[ $KIND = good ] && [ "$(cat /state/schema || echo 0)" -le $NUMBER ] && echo $NUMBER >/state/schema'
MISSING_IMAGE = "localhost:1/missing:1"


def responding_version(cluster, node, port, seconds=30):
    """Sends a request from outside the cluster to a node's published port."""
    with contextlib.closing(http.client.HTTPConnection("web")) as connection:
        connection.sock = dial(host(cluster, "hub"), node_address(node), port, seconds=seconds)
        connection.request("GET", "/")
        return connection.getresponse().read().decode().strip()
