"""What could never be started is refused when it is made, in its user's words; the rest starts."""

import needs
import pytest
from apilib import request
from enginelib import IMAGE

pytestmark = needs.ENGINE


@pytest.mark.parametrize("options, words", [
    (("--hostname", "two words"), 'the host name "two words" contains whitespace'),
    (("--hostname", "one\ntwo"), "contains whitespace or a control character"),
    (("--hostname", "n" * 65), "longer than 64"),
    (("--domainname", "two words"), "the domain name"),
    (("--dns-option", "ndots:2\nnameserver 192.0.2.1"), "one of the DNS options"),
    (("--dns-option", "o" * 70000), "the DNS options exceed"),
    (("--cpus", "0.0001"), "Range of CPUs is from 0.001"),
    (tuple(f"--add-host=a-long-name-of-a-host-{i:04}:192.0.2.1" for i in range(900)), "the extra hosts exceed"),
])
def test_refused(daemon, name, options, words):
    refused = daemon.run("create", "--name", name, *options, IMAGE, "true")
    assert refused.returncode != 0 and words in refused.stderr, refused
    assert str(daemon.root) not in refused.stderr
    assert daemon.run("inspect", name).returncode != 0


@pytest.mark.parametrize("field, value", [("CgroupnsMode", "hots"), ("MemorySwappiness", 101),
                                          ("ConsoleSize", [-1, 80]), ("SecurityOpt", ["no-new-privileges=off"])])
def test_an_invalid_value_is_not_replaced_by_another(daemon, field, value):
    response = request(daemon, "POST", "/containers/create", {"Image": IMAGE, "HostConfig": {field: value}})
    assert response.status == 400 and field in response.data.decode()


@pytest.mark.parametrize("options, command, answer", [
    (("--dns-option", "ndots:2 timeout:3"), "grep ^options /etc/resolv.conf", "options ndots:2 timeout:3"),
    (("--hostname", "n" * 64), "hostname", "n" * 64),
    (("--cpus", "0.001"), "echo runs", "runs"),
])
@pytest.mark.slow
def test_taken(daemon, options, command, answer):
    assert daemon.docker("run", "--rm", *options, IMAGE, "sh", "-c", command).strip() == answer


def test_too_many_environment_variables(daemon, name, tmp_path):
    (tmp_path / "env").write_text("".join(f"A{i}=1\n" for i in range(80000)))
    refused = daemon.run("create", "--name", name, "--env-file", str(tmp_path / "env"), IMAGE, "true")
    assert "environment variables, but at most 65536 are allowed" in refused.stderr, refused
