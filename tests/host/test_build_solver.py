"""The solver: which steps run, which come from the cache, and which run at the same time."""

import re
import select
import socket
import uuid
from contextlib import ExitStack

import buildlib
import needs
import pytest
from buildlib import build, build_image, cached_steps, inspect, output_of, write_tree
from enginelib import IMAGE
from registrylib import listen_in
from waiting import wait_for

pytestmark = needs.ENGINE

LIMIT_BUILD_STEPS_AT_ONCE = 16
LIMIT_BUILD_FETCHES_AT_ONCE = 8
LIMIT_BUILD_PLATFORMS = 32
LIMIT_BUILD_CLIENTS = 1024
LIMIT_BUILD_CACHE_LINEAGES = 256
RANDOM = "cat /proc/sys/kernel/random/uuid"


@pytest.fixture
def unique():
    """An instruction that keeps the following steps from sharing the cache with other tests."""
    return f"ENV TEST={uuid.uuid4().hex}"


def shared_cache():
    return f"--mount=type=cache,id={uuid.uuid4().hex},target=/shared"


@pytest.mark.parametrize("client", buildlib.CLIENTS)
def test_a_rebuild_comes_from_the_cache_until_a_file_changes(daemon, tmp_path, unique, client):
    first, copy, last = f"RUN {RANDOM} >/first", "COPY app /app", "RUN cat /app /first >/last"
    write_tree(tmp_path, {"Dockerfile": f"FROM {IMAGE}\n{unique}\n{first}\n{copy}\n{last}\n", "app": "one\n"})

    def rebuild():
        output = build(daemon, tmp_path, "-t", "again", client=client)
        return cached_steps(output) & {first, copy, last}, inspect(daemon, "again")["Id"]

    cached, image = rebuild()
    assert cached == set()
    write_tree(tmp_path, {"app": "one\n", "unused": "new"})  # only the time of `app` changes
    assert rebuild() == ({first, copy, last}, image)
    write_tree(tmp_path, {"app": "two\n"})
    assert rebuild()[0] == {first}
    assert output_of(daemon, "again", "head", "-1", "/last") == "two"
    write_tree(tmp_path, {"app": "one\n"})
    assert rebuild() == ({first, copy, last}, image)


def test_independent_stages_run_at_the_same_time_and_unneeded_ones_not_at_all(daemon, tmp_path):
    cache = shared_cache()
    stages = "".join(f"FROM {IMAGE} AS s{i}\nRUN {cache} touch /shared/{i} /{i}; "
                     "until [ $(ls /shared | wc -l) = 4 ]; do usleep 10000; done\n" for i in range(4))
    image = build_image(daemon, tmp_path, {"Dockerfile": stages + "FROM absent AS unused\nRUN false\nFROM s0\n"
                                           + "".join(f"COPY --from=s{i} /{i} /\n" for i in (1, 2, 3))})
    assert output_of(daemon, image, "ls", "/0", "/1", "/2", "/3").split() == ["/0", "/1", "/2", "/3"]


@pytest.mark.slow
def test_only_so_many_steps_run_at_once(daemon, tmp_path):
    cache, count = shared_cache(), LIMIT_BUILD_STEPS_AT_ONCE + 4
    # Each step waits until the limit has been reached once, and then records how many are running.
    stages = "".join(f"FROM {IMAGE} AS s{i}\nRUN {cache} mkdir -p /shared/r /seen; touch /shared/r/{i}; until [ -e "
                     f"/shared/full ] || [ $(ls /shared/r | wc -l) -ge {LIMIT_BUILD_STEPS_AT_ONCE} ]; do usleep 50000; "
                     f"done; touch /shared/full; sleep 1; ls /shared/r | wc -l >/seen/{i}; rm /shared/r/{i}\n"
                     for i in range(count))
    image = build_image(daemon, tmp_path, {"Dockerfile": f"{stages}FROM {IMAGE}\n"
                                           + "".join(f"COPY --from=s{i} /seen /seen\n" for i in range(count))})
    assert max(map(int, output_of(daemon, image, "sh", "-c", "cat /seen/*").split())) == LIMIT_BUILD_STEPS_AT_ONCE


def test_only_so_many_sources_are_fetched_at_once(daemon, tmp_path):
    def answer(connection):
        connection.recv(65536)
        connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 1\r\nConnection: close\r\n\r\nx")

    with ExitStack() as stack:
        server = stack.enter_context(listen_in(f"/proc/{daemon.host.pid}/ns/net", "127.0.0.1", 0))
        server.listen(2 * LIMIT_BUILD_FETCHES_AT_ONCE)
        urls = (f"http://127.0.0.1:{server.getsockname()[1]}/{i}" for i in range(LIMIT_BUILD_FETCHES_AT_ONCE + 1))
        write_tree(tmp_path, {"Dockerfile": f"FROM scratch\nADD {' '.join(urls)} /\n"})
        client = buildlib.start(daemon, "shoal", "build", "-q", tmp_path)
        stack.callback(client.kill)
        server.settimeout(buildlib.TIMEOUT_S)
        held = [stack.enter_context(server.accept()[0]) for _ in range(LIMIT_BUILD_FETCHES_AT_ONCE)]
        assert not select.select([server], [], [], 0.3)[0]  # timing: a slow host can only hide a further connection
        for connection in held:
            answer(connection)
        answer(stack.enter_context(server.accept()[0]))
        output = client.communicate(timeout=buildlib.TIMEOUT_S)[0]
        assert client.returncode == 0, output


def test_a_failure_cancels_the_other_stages_and_names_its_line(daemon, tmp_path):
    cache = shared_cache()
    write_tree(tmp_path, {"Dockerfile": f"FROM {IMAGE} AS slow\nRUN {cache} touch /shared/up; sleep 1000\n"
                          f"FROM {IMAGE}\nRUN {cache} until [ -e /shared/up ]; do usleep 10000; done; exit 7\n"
                          "COPY --from=slow /etc /\n"})
    output = build(daemon, tmp_path, fails=True)
    assert "exit code: 7" in output and "Dockerfile:4" in output and "CANCELED" in output


def test_a_copy_from_a_rebuilt_stage_is_cached_if_the_files_are_the_same(daemon, tmp_path, unique):
    copy, run = "COPY --from=compile /out /out", f"RUN {RANDOM} >/after"
    write_tree(tmp_path, {"Dockerfile": f"FROM {IMAGE} AS compile\nCOPY source /\nRUN head -1 /source >/out\n"
                          f"FROM {IMAGE}\n{unique}\n{copy}\n{run}\n", "source": "code\ncomment\n"})
    build(daemon, tmp_path)
    assert cached_steps(build(daemon, write_tree(tmp_path, {"source": "code\nother comment\n"}))) == {copy, run}
    assert cached_steps(build(daemon, write_tree(tmp_path, {"source": "other code\n"}))) == set()


def test_a_stage_that_was_rebuilt_alone_reaches_the_image(daemon, tmp_path, unique):
    write_tree(tmp_path, {"Dockerfile": f"FROM {IMAGE} AS fetch\n{unique}\nRUN {RANDOM} >/data\n"
                          f"FROM {IMAGE}\nCOPY --from=fetch /data /\n"})

    def data(*flags):
        build(daemon, tmp_path, "-t", "fetched", *flags)
        return output_of(daemon, "fetched", "cat", "/data")

    first, alone = data(), data("--no-cache", "--target", "fetch")
    assert first != alone == data()
    filtered = data("--no-cache-filter", "fetch")
    assert alone != filtered == data()


def test_a_stage_whose_cache_is_gone_is_not_rebuilt_for_a_cached_copy(daemon, tmp_path, unique):
    marker = uuid.uuid4().hex
    files = {"Dockerfile": f"FROM {IMAGE} AS compile\nRUN {RANDOM} >/out # {marker}\n"
             f"FROM {IMAGE}\n{unique}\nCOPY --from=compile /out /copy\n"}
    before = build_image(daemon, tmp_path, files)
    prune_steps(daemon, marker)
    assert inspect(daemon, build_image(daemon, tmp_path, files))["Id"] == inspect(daemon, before)["Id"]


def prune_steps(daemon, *markers):
    """Removes the entries whose description has one of the markers, in this order."""
    for marker in markers:
        entry, = (entry for entry in daemon.client().df()["BuildCache"] if marker in entry["Description"])
        assert entry["ID"] in buildlib.command(daemon, "shoal", "builder", "prune", "-af", f"--filter=id={entry['ID']}")


@pytest.mark.parametrize("events", [
    "refresh", "prune edit", *(pytest.param(events, marks=pytest.mark.slow) for events in (
        "refresh prune-deps", "prune deps", "refresh-other"))])
def test_an_image_has_only_the_latest_run_of_a_stage(daemon, tmp_path, events):
    name = uuid.uuid4().hex
    deps = f"FROM {IMAGE} AS deps\nRUN {RANDOM} >/library # deps-{name}\n"
    # Once a copy has missed the cache, the later ones wait for their stages. So the one that could be stale is first.
    copies = sorted(["COPY --from=compile /program /", "COPY --from=deps /library /"], reverse="edit" in events)
    write_tree(tmp_path, {"other": deps + "RUN true", "source": "1", "Dockerfile": f"""{deps}
        FROM deps AS compile\nRUN --mount=source=source,target=/source cp /library /program # compile-{name}
        FROM {IMAGE}\n""" + "\n".join(copies)})
    actions = {"refresh": lambda: build(daemon, tmp_path, "--no-cache", "--target=deps"),
               "refresh-other": lambda: build(daemon, tmp_path, "--no-cache", "-f", tmp_path / "other"),
               "deps": lambda: build(daemon, tmp_path, "--target=deps"),
               "prune": lambda: prune_steps(daemon, f"compile-{name}", f"deps-{name}"),
               "prune-deps": lambda: prune_steps(daemon, f"deps-{name}"),
               "edit": lambda: write_tree(tmp_path, {"source": "changed"})}

    def runs():
        build(daemon, tmp_path, "-t", "app")
        return set(output_of(daemon, "app", "cat", "/library", "/program").split())

    old = runs()
    for event in events.split():
        actions[event]()
    new = runs()
    assert len(new) == 1 and new != old and runs() == new


@pytest.mark.slow
def test_a_build_that_overlaps_a_refresh_leaves_no_outdated_result(daemon, tmp_path):
    cache = shared_cache()
    write_tree(tmp_path, {"release": f"FROM {IMAGE}\nRUN {cache} touch /shared/go", "Dockerfile": f"""
        FROM {IMAGE} AS deps\nRUN {RANDOM} >/library # {cache}
        FROM deps AS compile
        RUN {cache} echo wait''ing; until [ -e /shared/go ]; do usleep 10000; done; cp /library /program
        FROM {IMAGE}\nCOPY --from=compile /program /\nCOPY --from=deps /library /"""})
    with buildlib.start(daemon, "shoal", "build", tmp_path) as slow:
        try:
            assert any(b"waiting" in line for line in slow.stdout)
            build(daemon, tmp_path, "--no-cache", "--target=deps")
            build(daemon, tmp_path, "-f", tmp_path / "release")
            slow.communicate(timeout=buildlib.TIMEOUT_S)
        finally:
            slow.kill()
    assert slow.returncode == 0
    build(daemon, tmp_path, "-t", "app")
    assert len(set(output_of(daemon, "app", "cat", "/library", "/program").split())) == 1


@pytest.mark.slow
def test_a_pruned_stage_with_too_many_steps_is_rebuilt_for_a_copy(daemon, tmp_path, unique):
    def is_rebuilt(steps):
        marker = uuid.uuid4().hex
        files = {"Dockerfile": f"FROM {IMAGE}\n{unique}\n" + "RUN true\n" * (steps - 1)
                 + f"RUN {RANDOM} >/out # {marker}\nFROM {IMAGE}\nCOPY --from=0 /out /copy\n"}
        before = output_of(daemon, build_image(daemon, tmp_path, files, "--network=none"), "cat", "/copy")
        prune_steps(daemon, marker)
        return output_of(daemon, build_image(daemon, tmp_path, files, "--network=none"), "cat", "/copy") != before

    assert not is_rebuilt(LIMIT_BUILD_CACHE_LINEAGES)
    assert is_rebuilt(LIMIT_BUILD_CACHE_LINEAGES + 1)


@pytest.mark.parametrize("client, runs", [("shoal", 1), pytest.param("classic", 2, marks=pytest.mark.slow)])
def test_no_cache_runs_a_step_of_two_stages_once_except_in_a_classic_build(daemon, tmp_path, client, runs):
    files = {"Dockerfile": f"FROM {IMAGE}\nRUN {RANDOM} >/id\n" * 2 + "COPY --from=0 /id /other\n"}
    images = [build_image(daemon, tmp_path, files, "--no-cache", client=client) for _ in range(2)]
    ids = {run for image in images for run in output_of(daemon, image, "cat", "/id", "/other").split()}
    assert len(ids) == 2 * runs


def test_a_linked_copy_stays_cached_when_the_layers_below_it_change(daemon, tmp_path):
    copy = "COPY --link app /app"
    write_tree(tmp_path, {"Dockerfile": f"FROM {IMAGE}\nARG N\nRUN echo $N >/n\n{copy}\n", "app": uuid.uuid4().hex})
    build(daemon, tmp_path, "--build-arg", "N=1")
    assert copy in cached_steps(build(daemon, tmp_path, "--build-arg", "N=2", "-t", "linked"))
    assert output_of(daemon, "linked", "cat", "/n", "/app") == "2\n" + (tmp_path / "app").read_text()


def test_an_image_is_not_older_than_a_step_below_a_linked_copy(daemon, tmp_path):
    files = {"Dockerfile": f"FROM {IMAGE}\nARG N\nRUN echo $N >/n\nCOPY --link app /app\n", "app": uuid.uuid4().hex}
    first, second = (build_image(daemon, tmp_path, files, "--build-arg", f"N={uuid.uuid4()}") for _ in range(2))
    assert inspect(daemon, first)["Created"] != inspect(daemon, second)["Created"]


def test_an_imported_result_is_not_recorded_for_other_files(daemon, tmp_path, unique):
    write_tree(tmp_path, {"Dockerfile": f"FROM {IMAGE} AS fetch\n{unique}\nRUN {RANDOM} >/data\n"
                          f"FROM {IMAGE}\nCOPY --from=fetch /data /\n"})

    def data(tag, *flags):
        build(daemon, tmp_path, "-t", tag, *flags)
        return output_of(daemon, tag, "cat", "/data")

    old = data("exported", "--cache-to=type=inline")
    new = data("local", "--no-cache", "--target=fetch")
    assert data("local", "--cache-from=exported") == old != new
    assert data("local") == new


@pytest.mark.parametrize("flag, same", [
    ("--network=none", "--network=none"), ("--add-host=db:10.0.0.1", "--add-host=db:10.0.0.2"),
    ("--ulimit=nofile=99:99", "--ulimit=nofile=99:99"), ("--shm-size=1m", "--shm-size=1024k"),
])
def test_a_flag_that_a_step_can_observe_is_part_of_its_key(daemon, tmp_path, unique, flag, same):
    build(daemon, write_tree(tmp_path, {"Dockerfile": f"FROM {IMAGE}\n{unique}\nRUN true\n"}))
    assert cached_steps(build(daemon, tmp_path, flag)) == set()
    assert cached_steps(build(daemon, tmp_path, same)) == {"RUN true"}


@pytest.mark.slow
def test_a_global_argument_is_the_default_epoch(daemon, tmp_path):
    files = {"Dockerfile": f"ARG SOURCE_DATE_EPOCH=86400\nFROM {IMAGE}\nRUN touch /new\n"}

    def times(*flags):
        image = build_image(daemon, tmp_path, files, *flags)
        return inspect(daemon, image)["Created"][:10], int(output_of(daemon, image, "stat", "-c%Y", "/new"))

    assert times() == ("1970-01-02", 86400)
    assert times("--build-arg", "SOURCE_DATE_EPOCH=172800") == ("1970-01-03", 172800)
    assert times("--build-arg", "SOURCE_DATE_EPOCH=")[1] > 172800
    write_tree(tmp_path, {"Dockerfile": f"ARG SOURCE_DATE_EPOCH=soon\nARG B\nFROM {IMAGE}\n"})
    assert 'Dockerfile:1: invalid SOURCE_DATE_EPOCH "soon"' in build(daemon, tmp_path, fails=True)


def test_concurrent_builds_run_a_common_step_once(daemon, tmp_path, unique):
    write_tree(tmp_path, {"Dockerfile": f"FROM {IMAGE}\n{unique}\nRUN {RANDOM} >/data; usleep 300000\n"})
    builds = [buildlib.start(daemon, "shoal", "build", "-q", tmp_path) for _ in range(4)]
    images = {process.communicate(timeout=buildlib.TIMEOUT_S)[0] for process in builds}
    assert len(images) == 1 and re.fullmatch(rb"sha256:[0-9a-f]{64}\n", images.pop())


def test_a_step_that_changes_nothing_adds_no_layer(daemon, tmp_path):
    image = build_image(daemon, tmp_path, {"Dockerfile": f"FROM {IMAGE}\nRUN true\nWORKDIR /etc\nRUN touch new\n"})
    assert len(inspect(daemon, image)["RootFS"]["Layers"]) == len(inspect(daemon, IMAGE)["RootFS"]["Layers"]) + 1
    assert len(daemon.client().api.history(image)) == len(daemon.client().api.history(IMAGE)) + 3


@pytest.mark.parametrize("flags, message", [
    (("--build-arg", "SOURCE_DATE_EPOCH=yesterday"), 'invalid SOURCE_DATE_EPOCH "yesterday"'),
    (("--build-arg", "SOURCE_DATE_EPOCH=" + "9" * 30), "invalid SOURCE_DATE_EPOCH"),
    (("--platform", "linux/arm/v7/x"), "invalid platform"),
    (("--platform", ",".join(["linux/amd64"] * (LIMIT_BUILD_PLATFORMS + 1))), f"the limit is {LIMIT_BUILD_PLATFORMS}"),
])
def test_a_bad_request_is_refused(daemon, tmp_path, flags, message):
    assert message in build(daemon, write_tree(tmp_path, {"Dockerfile": f"FROM {IMAGE}\n"}), *flags, fails=True)


@pytest.mark.slow
def test_clients_beyond_the_limit_are_refused_until_others_leave(daemon, tmp_path):
    write_tree(tmp_path, {"Dockerfile": f"FROM {IMAGE}\n"})
    held = []
    try:
        for _ in range(LIMIT_BUILD_CLIENTS):
            held.append(socket.socket(socket.AF_UNIX))
            held[-1].connect(str(daemon.sock))
            held[-1].sendall(b"POST /grpc HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n")
            assert held[-1].recv(12) == b"HTTP/1.1 101"
        assert f"{LIMIT_BUILD_CLIENTS} build clients" in build(daemon, tmp_path, client="classic", fails=True)
    finally:
        for connection in held:
            connection.close()
    wait_for("a build works again", lambda: daemon.run("build", str(tmp_path)).returncode == 0)
