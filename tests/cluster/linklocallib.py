"""A mock of a cloud's link-local services. It runs in the cluster's namespaces, at an address that no cloud uses."""

import contextlib
import select
import socket
import threading

from trafficlib import TCP, UDP, dial, host, run, socket_in

MOCK = "169.254.77.1"
DNS_AND_TIME = (53, UDP), (53, TCP), (123, UDP)
OTHERS = (80, TCP), (80, UDP), (123, TCP)


def serve(servers, stop, clients):
    while stop not in (ready := select.select([*servers, stop], [], [])[0]):
        for server in ready:
            with contextlib.suppress(OSError):
                if server.type == UDP:
                    server.sendto(b"mock\n", server.recvfrom(100)[1])
                else:
                    client, address = server.accept()
                    clients.append(address)
                    with client:
                        client.sendall(b"mock\n")


@contextlib.contextmanager
def mock_servers(swarm, where="hub"):
    """Answers "mock" on all ports above, in the namespace of the hub or of a node. Yields its TCP clients."""
    with contextlib.ExitStack() as stack:
        run(host(swarm, where), "ip", "address", "add", f"{MOCK}/32", "dev", "lo")
        stack.callback(run, host(swarm, where), "ip", "address", "del", f"{MOCK}/32", "dev", "lo")
        servers, clients = [], []
        for port, kind in *DNS_AND_TIME, *OTHERS:
            servers.append(server := stack.enter_context(socket_in(host(swarm, where), kind)))
            server.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            server.bind((MOCK, port))
            if kind == TCP:
                server.listen(128)
        stop, stopper = map(stack.enter_context, socket.socketpair())
        thread = threading.Thread(target=serve, args=(servers, stop, clients))
        thread.start()
        stack.callback(thread.join)
        stack.callback(stopper.close)
        yield clients


# timing: one attempt of a poll, or a connection that is expected to be dropped
def answers(network, port=80, kind=TCP, seconds=0.3):
    """Returns whether the mock answers a client in this namespace."""
    with contextlib.suppress(TimeoutError, PermissionError), dial(network, MOCK, port, kind, seconds=seconds) as made:
        if kind == UDP:
            made.send(b"?")
        return made.recv(100) == b"mock\n"
    return False
