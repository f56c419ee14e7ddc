"""
Builds a changing program again and again with Debian's make and cargo, in the patterns that depend on file times and
on cache mounts. Each image must have the current program. SHOAL_REBUILDS sets the number of builds for each pattern.
"""

import os
import uuid

import buildlib
import needs
import outside
import pytest

pytestmark = [*needs.ENGINE, pytest.mark.peers]

REBUILDS = int(os.environ.get("SHOAL_REBUILDS", 10))
TOOLS = {
    "make": {"manifest": "Makefile", "source": "src/main.c", "command": "make", "program": "target/app",
             "manifest_text": "target/app: src/main.c\n\tmkdir -p target && cc -o $@ $<\n",
             "source_text": 'int puts(const char *); int main(void) { puts("TEXT"); }'},
    "cargo": {"manifest": "Cargo.toml", "source": "src/main.rs", "command": "cargo build --offline",
              "program": "target/debug/app",
              "manifest_text": '[package]\nname = "app"\nversion = "1.0.0"\n[profile.dev]\ndebug = false\n',
              "source_text": 'fn main() { println!("TEXT"); }'},
}
PATTERNS = {
    # The dummy is built again each time, so that the real source follows it within the same second.
    "dummy": """
        ARG ROUND
        COPY {manifest} .
        RUN mkdir src && echo '{dummy}' >{source} && {command}
        COPY src src
        RUN touch {source}
        RUN {command} && cp {program} /app
        """,
    "copy-out": """
        RUN --mount=source={manifest},target={manifest} --mount=source=src,target=src {cache} {command}
        RUN {cache} cp {program} /app
        """,
    "epoch": """
        COPY . .
        RUN {cache} {command} && cp {program} /app
        """,
}


@pytest.fixture(scope="module")
def toolchains(daemon):
    daemon.docker("import", outside.debian_archive("cargo", "make"), "toolchains", timeout=900)
    yield "toolchains"
    daemon.run("system", "prune", "-af", timeout=600)


@pytest.mark.parametrize("pattern", PATTERNS)
@pytest.mark.parametrize("tool", TOOLS)
def test_each_image_has_the_current_program(daemon, toolchains, tmp_path, tool, pattern):
    words, name = TOOLS[tool], f"{tool}-{pattern}"
    steps = PATTERNS[pattern].format(**words, dummy=words["source_text"].replace("TEXT", "dummy"),
                                     cache=f"--mount=type=cache,id={uuid.uuid4().hex},target=target")
    flags = ["--build-arg=SOURCE_DATE_EPOCH=1700000000"] if pattern == "epoch" else []
    buildlib.write_tree(tmp_path, {"Dockerfile": f"FROM {toolchains}\nWORKDIR /project\n{steps}",
                                   words["manifest"]: words["manifest_text"]})
    right = 0
    for number in range(REBUILDS):
        buildlib.write_tree(tmp_path, {words["source"]: words["source_text"].replace("TEXT", f"version {number}")})
        buildlib.build(daemon, tmp_path, "-t", name, "--network=none", f"--build-arg=ROUND={number}", *flags)
        right += buildlib.output_of(daemon, name, "/app") == f"version {number}"
    print(f"{name}: {right} of {REBUILDS} images have the current program")
    assert right == REBUILDS
