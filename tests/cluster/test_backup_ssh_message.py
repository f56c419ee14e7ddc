"""restic sometimes loses the message of a failed ssh. A stand-in for ssh loses it on demand."""

import contextlib
import shutil
import subprocess
import threading

import pytest
from registrylib import listen_in
from repositorylib import Repository, fails
from swarmlib import BIN
from trafficlib import HUB, host

pytestmark = pytest.mark.slow
PORT = 2222
REPEATS = 8  # LIMIT_RESTIC_SSH_REPEATS

# It prints what the server sends, and then waits so that restic has read that.
SSH = """
#include <arpa/inet.h>
#include <unistd.h>
int main(void)
{
    struct sockaddr_in to = {AF_INET, htons(%d), {inet_addr("%s")}};
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    char text[99];
    ssize_t n = connect(fd, (void *)&to, sizeof to) ? 0 : read(fd, text, sizeof text);

    if (n > 0 && write(2, text, n) == n)
        sleep(2);
    return 255;
}
"""


def serve(listener, messages):
    with contextlib.suppress(OSError):
        while True:
            with listener.accept()[0] as client:
                client.sendall(messages.pop(0) if messages else b"")


def test_a_silent_failure_of_ssh_is_repeated_up_to_the_limit(make_cluster, tmp_path):
    shutil.copytree(BIN, tmp_path / "bin")
    (tmp_path / "libexec").mkdir()
    subprocess.run(["cc", "-xc", "-o", tmp_path / "libexec/ssh", "-"], input=SSH % (PORT, HUB), text=True, check=True)
    swarm = make_cluster(1, 0, shoald=tmp_path / "bin/shoald")
    file = Repository(swarm.base).password
    enable = ("backup", "enable", f"--repository=sftp://{HUB}//r", "--password-file", file, "--ssh-key", file,
              "--known-hosts", file)
    messages = []
    with listen_in(host(swarm, "hub"), HUB, PORT) as listener:
        threading.Thread(target=serve, args=(listener, messages), daemon=True).start()

        messages[:] = [b""] * REPEATS + [b"the real cause\n", b"one too many\n"]
        assert "the real cause" in fails(swarm, "m1", *enable) and len(messages) == 1

        messages[:] = [b""] * (REPEATS + 1) + [b"one too many\n"]
        assert "unable to start the sftp session" in fails(swarm, "m1", *enable) and len(messages) == 1

        messages[:] = [b"the real cause\n", b"one too many\n"]
        assert "the real cause" in fails(swarm, "m1", *enable) and len(messages) == 1

        messages[:] = [b"@@@@\nIt is also possible that\n", b"@@@@\nHost key verification failed.\n", b"one too many\n"]
        assert "Host key verification failed" in fails(swarm, "m1", *enable) and len(messages) == 1
