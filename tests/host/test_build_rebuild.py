"""
A build from the cache gives the same files as one without it.

The seeded tests generate a Dockerfile, build it, change one input and build it again. The result must equal that of
--no-cache, and the steps that run again must be those that dockerd 26.1 runs. Others also
refresh stages and the base image, and remove parts of the cache.
"""

import contextlib
import io
import json
import os
import random
import re
import signal
import tarfile
import uuid

import buildlib
import cgrouplib
import enginelib
import fakeregistry
import imagelib
import needs
import outside
import pytest
from apilib import Dockerd
from buildlib import cached_steps, inspect, output_of, write_tree
from disklib import own_daemon
from enginelib import IMAGE
from registrylib import Host
from sampleimage import write_image
from waiting import chosen_seed, wait_for

pytestmark = needs.ENGINE

EPOCH = 1700000000
WITH_EPOCH = f"--build-arg=SOURCE_DATE_EPOCH={EPOCH}"
RANDOM = "cat /proc/sys/kernel/random/uuid"
MB = 1 << 20


def build(daemon, context, *flags, **options):
    return buildlib.build(daemon, context, "--network=none", *flags, **options)


def unique():
    return "u" + uuid.uuid4().hex[:10]


def project(directory, *lines, **files):
    """Writes a context whose Dockerfile shares no step with other tests."""
    return write_tree(directory, {"Dockerfile": "\n".join([f"FROM {IMAGE}", f"WORKDIR /{directory.name}", *lines]),
                                  **files})


def make(source, target):
    """Returns a command that copies `source` unless `target` is up to date. busybox's -nt ignores nanoseconds."""
    return f'if [ "$(stat -c %y {source})" ">" "$(stat -c %y {target})" ]; then cp {source} {target}; fi'


def prune(daemon):
    return buildlib.command(daemon, "shoal", "builder", "prune", "-af")


# ---- Generated Dockerfiles ----

# Each pattern has at most one input: a file, a build argument or a comment. It may leave a result in the file {out}.
PATTERNS = [
    ["COPY {file} {out}"],
    ["COPY --link {file} {out}"],
    ["ADD {file} {out}.added", "RUN cat /*.out {out}.added | md5sum >{out}"],
    ["ARG {argument}", "RUN echo ${argument} >{out}"],
    ["RUN echo {comment}"],
    ["RUN --mount=type=bind,source={file},target=/in cp /in {out}"],
    ["RUN --mount=type=bind,source={file},target=/in {cache} cp /in /cache/built", "RUN {cache} cp /cache/built {out}"],
    ["COPY {file} {out}.c", "RUN {cache} " + make("{out}.c", "/cache/built") + "; cp /cache/built {out}"],
    ["RUN echo dummy >{out}", "COPY {file} {out}.c", "RUN touch {out}.c", "RUN " + make("{out}.c", "{out}")],
    ["COPY {file} {out}.c", "RUN echo {comment}", "RUN stat -c %y {out}.c >{out}"],
]
STAGE_PATTERNS = [
    ["COPY --from={stage} /sum {out}"],
    ["RUN --mount=from={stage},source=/sum,target=/in {cache} cp /in /cache/built",
     "RUN {cache} cp /cache/built {out}"],
    ["RUN --mount=from={stage},target=/in {cache} cp /in/sum /cache/built", "RUN {cache} cp /cache/built {out}"],
]


class Generated:
    """A random Dockerfile in which every stage contributes to the last one."""

    def __init__(self, directory, seed, base=IMAGE):
        self.chance, self.directory, self.name = random.Random(seed), directory, unique()
        self.epoch = self.chance.random() < 0.5
        self.values, self.stages = {}, []
        for number in range(self.chance.randint(1, 3)):
            inherits = number > 0 and self.chance.random() < 0.3
            patterns = self.chance.sample(PATTERNS, 3)
            if number > 0 and not inherits:
                patterns.insert(self.chance.randrange(4), self.chance.choice(STAGE_PATTERNS))
            lines = [f"FROM {f's{number - 1}' if inherits else base} AS s{number}",
                     f"RUN echo {self.name} >/{number}.out"]
            for position, pattern in enumerate(patterns):
                lines += self.instantiate(pattern, f"{number}_{position}", f"s{number - 1}")
            self.stages.append([*lines, f"RUN cat /*.out | md5sum >/sum # {number}"])
        for name in self.values:
            self.set(name, "first")

    def instantiate(self, pattern, suffix, stage):
        inputs = {kind: f"{kind}{suffix}" for kind in ("file", "argument", "comment")}
        lines = [line.format(out=f"/{suffix}.out", stage=stage, **inputs,
                             cache=f"--mount=type=cache,id={self.name}{suffix},target=/cache") for line in pattern]
        self.values.update({name: None for name in inputs.values() if any(name in line for line in lines)})
        return lines

    def expanded(self, line):
        return re.sub(r"comment\w+", lambda match: f"{match[0]} {self.values[match[0]]}", line)

    def set(self, name, value):
        self.values[name] = value
        write_tree(self.directory, {"Dockerfile": self.text(), **({name: value} if name.startswith("file") else {})})

    def text(self):
        return "\n".join(self.expanded(line) for stage in self.stages for line in stage)

    def change(self):
        """Gives one input a value that it has not had before, and returns its name."""
        name = self.chance.choice(sorted(self.values))
        self.set(name, self.values[name] + "-changed")
        return name

    def runs_after(self, name):
        """Returns the RUN instructions of the input's stage, from its first use on."""
        stage = next(lines for lines in self.stages if any(name in line for line in lines))
        first = next(at for at, line in enumerate(stage) if name in line)
        return {self.expanded(line) for line in stage[first:] if line.startswith("RUN")}

    def build(self, daemon, *flags, client="shoal"):
        """Builds the image, and returns the RUN instructions that were executed."""
        arguments = [f"--build-arg={name}={value}" for name, value in self.values.items() if name[0] == "a"]
        output = build(daemon, self.directory, "-t", self.name, *arguments, *[WITH_EPOCH] * self.epoch, *flags,
                       client=client)
        shown = set(re.findall(r"^#\d+ \[[^\]]*\] (RUN .*)$", output, re.M)) - cached_steps(output)
        # The display has the values of build arguments.
        return {re.sub(r"echo first\S* >/(\w+)\.out", r"echo $argument\1 >/\1.out", line) for line in shown}

    def files(self, daemon):
        return output_of(daemon, self.name, "sh", "-c", "grep . /sum /*.out")


@pytest.mark.parametrize("number", [pytest.param(n, marks=[pytest.mark.slow] * (n >= 1)) for n in range(40)])
def test_a_rebuild_gives_the_same_files_as_no_cache(daemon, tmp_path, number):
    generated = Generated(tmp_path, f"{chosen_seed()} {number}")
    generated.build(daemon)
    for _ in range(2):
        changed = generated.change()
        print(f"{generated.text()}\nchanged: {changed}; epoch: {generated.epoch}")
        assert generated.build(daemon) >= generated.runs_after(changed)
        files, image = generated.files(daemon), inspect(daemon, generated.name)["Id"]
        assert generated.build(daemon) == set() and inspect(daemon, generated.name)["Id"] == image
        generated.build(daemon, "--no-cache")
        assert generated.files(daemon) == files and "dummy" not in files
        assert not generated.epoch or inspect(daemon, generated.name)["Id"] == image


@pytest.fixture(scope="module")
def dockerd(tmp_path_factory):
    peer = Dockerd(tmp_path_factory.mktemp("peer"), outside.docker_26())
    write_image(IMAGE, peer.root / "image.tar")
    peer.start()
    try:
        peer.docker("load", "-i", str(peer.root / "image.tar"))
        yield peer
    finally:
        peer.run("system", "prune", "-af", timeout=300)
        peer.stop()
        cgrouplib.remove_tree(f"{peer.cgroup}/buildkit")
        peer.close()


@pytest.mark.peers
@pytest.mark.parametrize("number", range(12))
def test_the_same_steps_run_again_as_in_dockerd(daemon, dockerd, tmp_path, number):
    generated = Generated(tmp_path, f"{chosen_seed()} {number}")
    assert generated.build(daemon, client="buildx") == generated.build(dockerd, client="buildx")
    for _ in range(2):
        changed = generated.change()
        print(f"{generated.text()}\nchanged: {changed}; epoch: {generated.epoch}")
        ours, theirs = (generated.build(engine, client="buildx") for engine in (daemon, dockerd))
        # For a mount of a whole stage, dockerd compares the files, and Shoal the instructions.
        if changed.startswith("comment") and re.search(r"from=s\d,target", generated.text()):
            assert ours >= theirs
        else:
            assert ours == theirs
        assert generated.files(daemon) == generated.files(dockerd)


# ---- Refreshes ----

@pytest.fixture(scope="module", name="host")
def host_with_registry(tmp_path_factory):
    root = tmp_path_factory.mktemp("refresh")
    write_image(IMAGE, root / "image.tar")
    with contextlib.closing(Host(root)) as host, tarfile.open(root / "image.tar") as archive:
        host.fake = fakeregistry.FakeRegistry(host, 5002)
        host.base_layer = archive.extractfile(json.load(archive.extractfile("manifest.json"))[0]["Layers"][0]).read()
        yield host


class Refreshed(Generated):
    """Each stage also writes the ID of its run and its base's version, and a last stage copies them from all stages."""

    def __init__(self, host, directory, seed, client):
        self.host, self.client, self.base = host, client, f"{host.fake.name}/x:{unique()}"
        super().__init__(directory, seed, self.base)
        self.count = len(self.stages)
        for number, lines in enumerate(self.stages):
            lines.insert(2, f"RUN mkdir -p /runs; echo s{number} $(cat /version) $({RANDOM}) >/runs/{number}")
            if number > 0 and self.base in lines[0]:
                lines.insert(2, f"COPY --from=s{number - 1} /runs /runs")
        copies = [f"COPY {self.chance.choice(['', '--link'])} --from=s{number} /runs /from/{number}"
                  for number in self.chance.sample(range(self.count), self.count)]
        self.stages.append([f"FROM {self.base}", *copies, f"COPY --from=s{self.count - 1} /sum /*.out /"])
        self.change()
        self.runs = {f"s{number}": [] for number in range(self.count)}  # the IDs that were seen, oldest first
        # The base's version in the registry, in the image store, and from a build's own pull.
        self.released, self.stored, self.pulled = 0, None, None
        self.release()

    def release(self):
        self.released += 1
        layers = (self.host.base_layer, fakeregistry.layer_tar("version", b"%d" % self.released))
        self.host.fake.image(self.base.rpartition(":")[2], layers=layers,
                             architecture=self.host.client().version()["Arch"])

    def check(self, *flags):
        """Builds, and checks that the image has the expected base and only the latest run of each stage."""
        self.build(self.host, *flags, client=self.client)
        if not self.stored and not (self.pulled and self.client == "classic"):
            self.pulled = self.released
        found = output_of(self.host, self.name, "sh", "-c", "cat $(find /runs /from -type f 2>/dev/null)")
        for stage, version, run in map(str.split, set(found.splitlines())):
            assert int(version) == (self.stored or self.pulled)
            assert run not in self.runs[stage][:-1] and found.count(run) == found.count(f"{stage} "), found
            assert "--no-cache" not in flags or run not in self.runs[stage]
            if run not in self.runs[stage]:
                self.runs[stage].append(run)

    def refresh(self):
        """Builds one stage with --no-cache, sometimes from another Dockerfile that starts with the same steps."""
        last = self.chance.randrange(self.count)
        other = [self.expanded(line) for stage in self.stages[:last + 1] for line in stage]
        write_tree(self.directory, {"other": "\n".join([*other, "RUN echo other"])})
        self.check("--no-cache", self.chance.choice([f"--target=s{last}", f"--file={self.directory}/other"]))

    def pull(self):
        self.host.docker("pull", self.base)
        self.stored = self.released

    def rmi(self):
        self.host.run("rmi", self.name, self.base)
        self.stored = self.pulled = None

    def image_prune(self):
        self.host.docker("image", "prune", "-af")
        self.stored = self.pulled = None

    def builder_prune(self):
        """Removes the last steps of some stages or all their steps, but not the base image."""
        selected = self.chance.choice(["RUN|COPY|ADD", f"sum # {self.chance.randrange(self.count)}"])
        for entry in sorted(self.host.client().df()["BuildCache"], key=lambda entry: entry["CreatedAt"], reverse=True):
            if re.search(selected, entry["Description"]) and entry["Description"] not in self.stages[-1]:
                buildlib.command(self.host, "shoal", "builder", "prune", "-af", f"--filter=id={entry['ID']}")

    def event(self):
        event = self.chance.choice([self.refresh, self.refresh, self.builder_prune, self.builder_prune, self.change,
                                    self.release, self.pull, self.rmi, self.image_prune])
        print(event.__name__)
        event()


@pytest.mark.slow
@pytest.mark.parametrize("client, number", [*(("shoal", n) for n in range(6)), *(("classic", n) for n in range(2))])
def test_no_result_outlives_the_refresh_of_what_it_was_made_from(host, tmp_path, client, number):
    generated = Refreshed(host, tmp_path, f"{chosen_seed()} {client} {number}", client)
    print(generated.text())
    generated.check()
    for _ in range(5):
        for _ in range(generated.chance.randint(1, 4)):
            generated.event()
        print("build")
        generated.check()
        files, image = generated.files(host), inspect(host, generated.name)["Id"]
        assert generated.build(host, client=client) == set() and inspect(host, generated.name)["Id"] == image
    generated.check("--no-cache")
    assert generated.files(host) == files


# ---- Keys ----

@pytest.mark.parametrize("second_stage", ["FROM first\nRUN", f"FROM {IMAGE}\nRUN --mount=from=first,target=/first"],
                         ids=["base", "mount"])
def test_a_stage_that_writes_nothing_invalidates_its_users(daemon, tmp_path, second_stage):
    name = unique()
    cache = f"--mount=type=cache,id={name},target=/cache"
    write_tree(tmp_path, {"Dockerfile": f"FROM {IMAGE} AS first\n"
                          f"RUN --mount=target=/src {cache} cat /src/main /proc/sys/kernel/random/uuid >/cache/app\n"
                          f"{second_stage} {cache} cp /cache/app /"})

    def app(main, *flags):
        build(daemon, write_tree(tmp_path, {"main": main + "\n"}), "-t", name, *flags)
        return output_of(daemon, name, "cat", "/app").split()

    old, new = app("old"), app("newer")
    assert (old[0], new[0]) == ("old", "newer")
    assert app("newer", "--no-cache-filter=first") != new


@pytest.mark.peers
def test_a_bake_target_that_writes_nothing_invalidates_its_users(daemon, tmp_path):
    name = unique()
    cache = f"--mount=type=cache,id={name},target=/cache"
    targets = {"first": {"dockerfile": "first"}, "default": {"contexts": {"first": "target:first"}, "tags": [name]}}
    write_tree(tmp_path, {"first": f"FROM {IMAGE}\nRUN --mount=target=/src {cache} cp /src/main /cache",
                          "Dockerfile": f"FROM first\nRUN {cache} cp /cache/main /",
                          "docker-bake.json": json.dumps({"target": targets})})
    for main in ("old", "newer"):
        buildlib.command(daemon, "buildx", "buildx", "bake", cwd=write_tree(tmp_path, {"main": main}))
        assert output_of(daemon, name, "cat", "/main") == main


@pytest.mark.peers
def test_a_bake_target_without_the_cache_runs_its_users_again(daemon, tmp_path):
    name = unique()
    targets = {"first": {"dockerfile": "first"}, "default": {"contexts": {"first": "target:first"}, "tags": [name]}}
    write_tree(tmp_path, {"first": f"FROM {IMAGE}\nRUN echo {name}", "Dockerfile": f"FROM first\nRUN {RANDOM} >/id",
                          "docker-bake.json": json.dumps({"target": targets})})

    def run(*flags):
        buildlib.command(daemon, "buildx", "buildx", "bake", *flags, cwd=tmp_path)
        return output_of(daemon, name, "cat", "/id")

    assert run() != run("--set=first.no-cache=true") == run()


@pytest.mark.slow
def test_the_cache_of_0_3_0_is_used_and_follows_a_refresh(tmp_path, monkeypatch):
    context = write_tree(tmp_path / "context", {"Dockerfile": f"""FROM {IMAGE} AS deps\nRUN {RANDOM} >/library
        FROM deps AS compile\nRUN cp /library /program
        FROM {IMAGE}\nCOPY --from=compile /program /\nCOPY --from=deps /library /"""})

    def files(*flags):
        build(host, context, "-t", "app", *flags)
        return set(output_of(host, "app", "cat", "/library", "/program").split())

    monkeypatch.setattr(enginelib, "SHOALD", outside.release_programs("3c72b06d") / "shoald")
    with own_daemon(tmp_path) as host:
        old = files()
        host.stop()
        monkeypatch.undo()
        host.start()
        assert files("--target=compile") == old
        build(host, context, "--no-cache", "--target=deps")
        new = files()
        assert len(new) == 1 and new != old


def test_an_imported_cache_is_used_only_up_to_an_edited_step(daemon, tmp_path):
    name, first, last = unique(), f"RUN {RANDOM} >first", f"RUN {RANDOM} >last"
    build(daemon, project(tmp_path, first, "RUN echo Monday", last), "-t", name, "--cache-to=type=inline")
    prune(daemon)
    output = build(daemon, project(tmp_path, first, "RUN echo Friday", last), "--cache-from", name)
    assert cached_steps(output) & {first, last} == {first}


@pytest.mark.parametrize("instruction", ["LABEL a={}", "EXPOSE {}", "CMD {}", "ARG A={}", "ENV A={}", "LABEL a=$B"])
def test_metadata_invalidates_later_steps_only_in_a_classic_build(daemon, tmp_path, instruction):
    def cached(value, client):
        project(tmp_path, "ARG B", instruction.format(value), "COPY file .", file="1")
        output = build(daemon, tmp_path, f"--build-arg=B={value}", client=client)
        return cached_steps(output) & {"ARG B", instruction.format(value), "COPY file ."}

    assert cached(1, "classic") == set()
    assert cached(2, "classic") == {"ARG B"}
    assert len(cached(2, "classic")) == 3
    cached(3, "shoal")
    assert cached(4, "shoal") == {"COPY file ."}


def test_new_hard_links_invalidate_a_copy(daemon, tmp_path):
    name, context = unique(), project(tmp_path, "COPY files .", **{"files/a": "same", "files/b": "same"})

    def inodes():
        build(daemon, context, "-t", name)
        return len(set(output_of(daemon, name, "stat", "-c%i", "a", "b").split()))

    assert inodes() == 2
    (context / "files/b").unlink()
    os.link(context / "files/a", context / "files/b")
    assert inodes() == 1


@pytest.mark.slow
def test_the_cache_of_0_2_0_is_not_used_and_can_be_pruned(tmp_path, monkeypatch):
    context = project(tmp_path / "context", "RUN --mount=type=cache,target=/c echo run >>/c/log; cp /c/log .")
    monkeypatch.setattr(enginelib, "SHOALD", outside.release_programs("4b21d13e") / "shoald")
    with own_daemon(tmp_path) as host:
        build(host, context, "-t", "old", "--cache-to=type=inline")
        host.stop()
        monkeypatch.undo()
        host.start()
        assert cached_steps(build(host, context, "-t", "new", "--cache-from=old")) == set()
        assert output_of(host, "old", "cat", "log") == output_of(host, "new", "cat", "log") == "run"
        host.docker("rmi", "old", "new")
        wait_for("the cache is empty", lambda: prune(host) and not host.client().df()["BuildCache"])
        assert sorted(os.listdir(tmp_path / "data/layers")) == ["0", "1"]


# ---- Times ----

def timed_context(directory, *last):
    """A context that brings files with the time EPOCH + 1.25 into a stage in each possible way."""
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w", format=tarfile.PAX_FORMAT) as tar:
        member = tarfile.TarInfo("added")
        member.mtime = EPOCH + 1.25
        tar.addfile(member)
    write_tree(directory, {"archive": archive.getvalue(), "tree/dir/file": directory.name, "Dockerfile": "\n".join([
        f"FROM {IMAGE} AS first", "COPY tree /tree", "FROM first", "COPY tree/dir/file /t/copied", "ADD archive /t/",
        "COPY --from=first /tree /t/staged", "COPY --link tree /t/linked", "RUN cp -a /tree /run-tree", *last])})
    for name in ("tree/dir/file", "tree/dir"):
        os.utime(directory / name, ns=(0, EPOCH * 10**9 + 1_250_000_000))
    return directory


TIMED = "/tree/dir /tree/dir/file /t/copied /t/added /t/staged/dir /t/staged/dir/file /t/linked/dir /t/linked/dir/file"


@pytest.mark.parametrize("flags, exported", [
    pytest.param((), "21.000000000", marks=pytest.mark.slow), ((WITH_EPOCH,), "20.000000000")], ids=["plain", "epoch"])
def test_steps_see_exact_times_and_images_those_of_their_tars(tmp_path, flags, exported):
    def seconds(text):
        return set(re.findall(r"22:13:(\S+)", text))

    def check(round_name):
        context = timed_context(tmp_path / "context", "RUN --mount=from=first,target=/m --mount=target=/c "
                                f"stat -c %y {TIMED} /m/tree/dir/file /c/tree/dir/file >/seen # {round_name}")
        output = build(host, context, "-t", "timed", *flags)
        assert seconds(output_of(host, "timed", "cat", "/seen")) == {"21.250000000"}
        assert seconds(output_of(host, "timed", "stat", "-c%y", *TIMED.split())) == {exported}
        return cached_steps(output)

    def described():
        return output_of(host, "timed", "sh", "-c", "find /t /tree /seen | sort | xargs stat -c '%n %y'")

    with own_daemon(tmp_path) as host:
        check("built")
        host.stop()
        host.start()
        assert "RUN cp -a /tree /run-tree" in check("cached")
        before, archive = described(), imagelib.saved(host, "timed")
        host.docker("rmi", "timed")
        host.docker("image", "prune", "-f")
        wait_for("the cache is empty", lambda: prune(host) and not os.listdir(tmp_path / "data/layers")[2:])
        list(host.client().api.load_image(archive))
        assert described() == before


@pytest.mark.parametrize("flags", [(), (WITH_EPOCH,)], ids=["plain", "epoch"])
def test_imported_steps_keep_their_order_in_time(daemon, tmp_path, flags):
    name, steps = unique(), ["RUN echo dummy >app", "COPY main .", "RUN touch main"]
    build(daemon, project(tmp_path, *steps, main="real"), "-t", name, "--cache-to=type=inline", *flags)
    prune(daemon)
    project(tmp_path, *steps, "RUN " + make("main", "app"))
    assert cached_steps(build(daemon, tmp_path, "-t", name, "--cache-from", name, *flags)) >= set(steps)
    assert output_of(daemon, name, "cat", "app") == "real"


# Each directory has files whose times an export changes, and files with whole seconds, which it leaves alone.
UNUSUAL_FILES = r"""
set -e
fill() {
    mkdir -p "$1/sub/empty" "$1/whole" && cd "$1"
    for name in ' ' ' 1 2' -n 'a
b' 'a\b' "$(printf '\377\001')" "$(printf %0255d 0)" sub.a sub-a sub0 whole/file; do echo "$name" >"./$name"; done
    mkfifo fifo && mknod device c 1 3 && ln -s sub link && ln -s /missing dangling && truncate -s 1M sparse
    touch old first setuid && ln first sub/second && ln fifo sub/fifo && ln old whole/old
    chown -h 1:2 link device setuid sub && chmod 6711 setuid && chmod 1777 sub/empty
    touch -d @1000 whole/* whole && tar -xf /times.tar
}
rm -r /replaced /merged/gone
fill /new/nested; fill /replaced; fill /merged
"""
# COPY --link shares its files with the cache, so their link counts vary; see docs/reference/build-cache.md.
DESCRIBE = r"""
find /new /replaced /merged /linked -exec stat -c '%n|%F|%a|%u:%g|%t,%T|%y' {} + | sort
find /new /replaced /merged /linked ! -path '/linked/dir/*' -exec stat -c '%n|%h' {} + | sort
find /new /replaced /merged /linked -type f -exec md5sum {} + | sort
"""


def archive_with_times(*times):
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w", format=tarfile.PAX_FORMAT) as tar:
        for time in times:
            for kind in tarfile.REGTYPE, tarfile.DIRTYPE:
                member = tarfile.TarInfo(f"{kind.decode()}at{time}")
                member.type, member.mtime = kind, time
                tar.addfile(member)
    return archive.getvalue()


@pytest.mark.parametrize("flags", [(), pytest.param((WITH_EPOCH,), marks=pytest.mark.slow)], ids=["plain", "epoch"])
def test_a_step_sees_the_same_files_before_and_after_an_export(daemon, tmp_path, flags):
    name = unique()
    steps = ["RUN mkdir -p /replaced/a /merged/gone /merged/kept", "COPY times.tar /",
             "RUN --mount=target=/c sh /c/create", "COPY --link tree /linked", "ADD times.tar /linked/added"]
    files = {".dockerignore": "Dockerfile",
             "create": UNUSUAL_FILES + f"# {name}", "describe": DESCRIBE, "tree/dir/new": name, "tree/dir/old": name,
             "times.tar": archive_with_times(-86400, -1.5, 0, 1.25, 1 << 33)}
    write_tree(tmp_path, files)
    os.utime(tmp_path / "tree/dir/old", (1000, 1000))
    os.utime(tmp_path / "tree/dir/new", ns=(0, -1_500_000_000))

    def seen(round_name):
        project(tmp_path, *steps, f"RUN --mount=target=/c sh /c/describe | cat -v >/seen # {round_name}")
        cached = cached_steps(build(daemon, tmp_path, "-t", name, *flags))
        assert (steps[2] in cached) == (round_name != "built")
        return output_of(daemon, name, "cat", "/seen").splitlines()

    built = seen("built")
    assert any("|1969-12-31 23:59:58.5" in line for line in built)
    assert seen("cached") == built
    assert seen("cached again") == built


# ---- Sizes ----

def test_removing_images_evicts_their_layers_from_the_cache(tmp_path):
    def size():
        return sum(entry["Size"] for entry in host.client().df()["BuildCache"] if not entry["Shared"])

    with own_daemon(tmp_path) as host:
        (tmp_path / "daemon.json").write_text('{"build-cache-max": "1.5MB"}')
        host.process.send_signal(signal.SIGHUP)
        wait_for("the daemon reloads", lambda: "reloaded" in host.log.read_text())
        for number in range(4):
            build(host, project(tmp_path / "context", f"RUN head -c {MB} /dev/urandom >{number}"), "-t", "app")
        host.stop()
        host.start()
        host.docker("image", "prune", "-f")
        wait_for("one unused layer is left", lambda: len(list(tmp_path.glob("data/layers/*/diff/context/?"))) == 2)
        assert MB <= size() <= 1.5 * MB


def test_a_containers_size_counts_a_hard_linked_file_once(daemon):
    name = unique()
    daemon.docker("run", "--name", name, "--network=none", IMAGE, "sh", "-c", f"head -c {MB} /dev/zero >/a; ln /a /b")
    assert json.loads(daemon.docker("container", "inspect", "--size", name))[0]["SizeRw"] == MB
