"""The built objects follow the same layering as the includes. This is here because it needs a build."""

import os
import re
from pathlib import Path

import linkage
import pytest

ROOT = Path(__file__).resolve().parents[2]
BUILD = Path(os.environ.get("SHOAL_BUILD", ROOT / "build"))


@pytest.fixture(scope="module")
def symbols():
    return linkage.symbols(linkage.objects(ROOT, BUILD))


def test_no_symbol_is_used_against_the_layering(symbols):
    defined, used = symbols
    assert defined["store_version"][0].startswith("manager/store/") and len(used) > 1000
    findings = linkage.upward(ROOT, defined, used)
    assert not findings, "\n" + "\n".join(findings)


def test_a_call_to_a_higher_module_is_found():
    defined = {"bridge_add": ["net/bridge/bridge.c"], "link_add": ["net/kernel/link.c"]}
    used = [("net/kernel/link.c", "bridge_add"), ("net/bridge/bridge.c", "link_add"), ("net/kernel/link.c", "free")]
    finding, = linkage.upward(ROOT, defined, used)
    assert finding.startswith("net/kernel/link.c: the use of bridge_add")


def test_files_do_not_call_each_other_in_a_cycle(symbols):
    findings = linkage.call_cycles(*symbols)
    assert not findings, "\n" + "\n".join(findings)


def test_a_call_cycle_is_found_with_its_calls():
    defined = {name: [f"m/{name}.c"] for name in "abcd"}
    used = [("m/a.c", "b"), ("m/b.c", "c"), ("m/c.c", "d"), ("m/d.c", "free")]
    assert linkage.call_cycles(defined, used, ["m"]) == []
    used.append(("m/c.c", "a"))
    assert linkage.call_cycles(defined, used, ["other"]) == []
    finding, = linkage.call_cycles(defined, used, ["m"])
    assert finding.splitlines() == ["3 files call each other in a cycle:", "  m/a.c -> m/b.c: b",
                                    "  m/b.c -> m/c.c: c", "  m/c.c -> m/a.c: a"]


def test_no_program_uses_libnftables():
    """It is under GPL-2.0-only, which cannot be combined with OpenSSL. The programs run nft instead."""
    programs = [path for path in (BUILD / "bin").glob("shoal*") if path.is_file()]
    assert BUILD / "bin/shoald" in programs
    # This finds a needed library, a name for dlopen(), and the symbols of a static copy.
    use = re.compile(rb"libnft(?:ables|nl)\.so|nft_ctx_new|nftnl_")
    assert [path.name for path in programs if use.search(path.read_bytes())] == []
