"""Tokens on a daemon that serves TLS with the operator's certificate."""

import accesslib
import needs

pytestmark = needs.ENGINE


def test_tokens_work_only_while_the_node_is_a_manager(tmp_path):
    with accesslib.tls_daemon(tmp_path, operator=True, image=False) as d:
        operator, secret = d.remote(cert_dir=d.operator.client()), d.token("ci", "admin")
        directory = d.cert_dir("ci")
        assert (directory / "ca.pem").read_text() == d.operator.pem.read_text()
        clients = d.remote(secret), d.remote(cert_dir=directory)
        assert [client.request("GET", "/info").status for client in clients] == [200, 200]
        assert clients[0].request("POST", "/swarm/leave?force=true").status == 200
        assert [client.request("GET", "/info").status for client in (*clients, operator)] == [401, 401, 200]
        d.docker("swarm", "init", "--advertise-addr", "127.0.0.1", "--listen-addr", "127.0.0.1:2377")
        d.token("ci", "admin")
        d.cert_dir("ci")
        assert [client.request("GET", "/info").status for client in clients] == [401, 401]
