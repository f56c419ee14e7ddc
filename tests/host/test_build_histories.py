"""
Random histories of one project: builds with different outputs, removals, prunes, restarts and kills.

After each event, a new step must see the same files as in a build without a cache, and the image must have the
same layers.
"""

import os
import random
import re
import time
from concurrent.futures import ThreadPoolExecutor

import needs
import pytest
from buildlib import build, command, inspect, output_of, write_tree
from disklib import own_daemon
from enginelib import IMAGE, kill
from waiting import chosen_seed, let_pass, wait_for

pytestmark = [*needs.ENGINE, *needs.SHOAL, pytest.mark.slow]

EPOCH = 1700000000
# Each file keeps the time that it has in the context, so that a listing does not depend on when a step ran.
STEPS = [
    "COPY tree /t/{n}",
    "COPY tree /t/shared",
    "COPY --link tree /t/{n}",
    "COPY --link tree /t/linked",
    "COPY --link --from=first /t /t/{n}",
    "COPY --from=first /t/shared /t/{n}",
    "COPY --chown=5:6 --chmod=4750 tree/dir /t/shared/dir",
    "RUN cp -a /t/shared /t/{n}",
    "RUN mkdir /t/{n} && cp -a /seed/dir/file /t/{n}/a && ln /t/{n}/a /t/{n}/b",
    "RUN rm -rf /t/shared/dir && mkdir /t/shared/dir && cp -a /seed/top /t/shared/dir/{n}",
    "RUN rm -rf /t/shared/top /t/linked/dir",
    "RUN rm -rf /t/linked && cp -a /seed/dir /t/linked",
    "RUN --mount=from=first,source=/t,target=/in cp -a /in/shared /t/{n}",
    "RUN true {n}",
    "WORKDIR /t/shared/{n}",
]
# Files that are stacked have more links, so the listing has the name of each file's first link instead.
LISTING = ("find /t -type f -print0 | sort -z | xargs -0 stat -c '%i %n %a %u %s %y' | "
           "awk '{ if (!($1 in first)) first[$1] = $2; $1 = first[$1]; print }'; find /t | sort")


class History:
    def __init__(self, host, directory, seed):
        self.host, self.directory, self.chance = host, directory, random.Random(seed)
        self.context = write_tree(directory / "context", {"tree/top": "top", "tree/dir/file": "file", "tree/z z": ""})
        os.link(self.context / "tree/top", self.context / "tree/dir/link")
        for number, name in enumerate(("top", "dir/file", "z z")):
            os.utime(self.context / "tree" / name, ns=(0, (EPOCH + number) * 10**9 + 250_000_000))
        self.flags = ["--network=none", *[f"--build-arg=SOURCE_DATE_EPOCH={EPOCH}"] * self.chance.randrange(2)]
        steps = [self.chance.choice(STEPS).format(n=n) for n in range(7)]
        first = [step for step in steps[:3] if "first" not in step]
        self.lines = [f"FROM {IMAGE} AS first", "COPY tree /seed", "COPY tree /t/shared", *first,
                      "FROM first AS second", *steps[3:], "FROM second"]
        self.number = 0

    def build(self, *flags):
        """Builds the project with a last step that is new, and returns the image's name."""
        self.number += 1
        name = f"app:{self.number}"
        (self.directory / name).write_text("\n".join([*self.lines, f"RUN ({LISTING}) >/seen # {name}"]))
        build(self.host, self.context, "-f", self.directory / name, *self.flags, "-t", name, *flags,
              cwd=self.directory)
        return name

    def observe(self, *flags):
        """Returns what the last step has seen, and what a container sees."""
        name = self.build(*flags)
        return output_of(self.host, name, "cat", "/seen"), output_of(self.host, name, "sh", "-c", LISTING), name

    def shoal(self, *args):
        return command(self.host, "shoal", *args)

    def remove_images(self):
        for name in re.findall(r"app:\d+", self.host.docker("images", "--format={{.Repository}}:{{.Tag}}")):
            self.host.docker("rmi", name)

    def restart(self):
        self.host.stop()
        self.host.start()

    def kill(self):
        kill(self.host)
        self.host.start()

    def build_concurrently(self):
        with ThreadPoolExecutor() as pool:
            builds = [pool.submit(self.build, *flags) for flags in (["--target=first"], ["--target=second"], [])]
            self.shoal("builder", "prune", "-f")
        return [future.result() for future in builds]

    def event(self):
        target = "--target=" + self.chance.choice(["first", "second"])
        events = {
            "target": lambda: self.build(target),
            "no output": lambda: self.build("--no-cache", "--output=type=cacheonly"),
            "no cache": lambda: self.build("--no-cache-filter=first", target),
            "files": lambda: self.build(target, "--output=type=tar,dest=files.tar"),
            "cache": lambda: self.build("--cache-to=type=local,dest=cache,mode=max"),
            "prune": lambda: self.shoal("builder", "prune", "-f"),
            "prune copies": lambda: self.shoal("builder", "prune", "-af", "--filter=description=exact"),
            "prune all": lambda: self.shoal("builder", "prune", "-af"),
            "rmi": self.remove_images, "restart": self.restart, "kill": self.kill,
            "concurrent": self.build_concurrently,
        }
        name = self.chance.choice(sorted(events))
        print(name, target)
        events[name]()


@pytest.mark.parametrize("number", range(8))
def test_no_history_changes_the_files_of_a_build(tmp_path, number):
    with own_daemon(tmp_path) as host:
        history = History(host, tmp_path, f"{chosen_seed()} {number}")
        print(*history.lines, history.flags, sep="\n")
        seen, exported, name = history.observe()
        layers = inspect(host, name)["RootFS"]["Layers"]
        # BusyBox's cp drops fractions of a second, but no step removes or replaces "/t/shared/z z" with such a copy.
        assert ".250000000" in seen and ".250000000" not in exported
        for _ in range(6):
            for _ in range(3):
                history.event()
            *again, name = history.observe()
            assert again == [seen, exported]
            assert len(history.flags) == 1 or inspect(host, name)["RootFS"]["Layers"] == layers
        history.remove_images()
        wait_for("only the base image is left",
                 lambda: history.shoal("builder", "prune", "-af") and len(os.listdir(tmp_path / "data/layers")) == 2)


def build_lines(host, directory, lines, *flags):
    build(host, write_tree(directory, {"Dockerfile": "\n".join(lines)}), "--network=none", *flags)


def test_imported_steps_keep_their_order_across_an_older_linked_copy(tmp_path):
    context = write_tree(tmp_path / "context", {"main": "real"})
    base, link = f"FROM {IMAGE}", "COPY --link main /main"
    steps = [base, "RUN true", "RUN echo dummy >app", link, "RUN touch main"]
    make = 'RUN if [ "$(stat -c %y main)" ">" "$(stat -c %y app)" ]; then cp main app; fi'
    with own_daemon(tmp_path) as host:
        build_lines(host, context, [base, link])
        let_pass(1 - time.time() % 1, "the other steps must run within one later second")
        build_lines(host, context, steps, "-t", "app", "--cache-to=type=inline")
        command(host, "shoal", "builder", "prune", "-af")
        build_lines(host, context, [*steps, make], "-t", "app", "--cache-from=app")
        assert output_of(host, "app", "cat", "app") == "real"


def test_a_stage_that_ends_with_a_linked_copy_has_one_copy_with_exact_times(tmp_path):
    context, stage = write_tree(tmp_path / "context", {"file": "1"}), [f"FROM {IMAGE} AS first", "COPY --link file /"]
    os.utime(context / "file", ns=(0, EPOCH * 10**9 + 250_000_000))
    with own_daemon(tmp_path) as host:
        build_lines(host, context, stage, "-t", "first")
        for number in range(3):
            step = f"RUN --mount=from=first,target=/in stat -c %y /in/file >/seen # {number}"
            build_lines(host, context, [*stage, f"FROM {IMAGE}", step], "-t", "app")
            assert ".250000000" in output_of(host, "app", "cat", "/seen")
        assert sum("exact file times" in entry["Description"] for entry in host.client().df()["BuildCache"]) == 1
