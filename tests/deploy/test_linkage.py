"""The built objects follow the same layering as the includes. This is here because it needs a build."""

import os
from pathlib import Path

import linkage

ROOT = Path(__file__).resolve().parents[2]
BUILD = Path(os.environ.get("SHOAL_BUILD", ROOT / "build"))


def test_no_symbol_is_used_against_the_layering():
    defined, used = linkage.symbols(linkage.objects(ROOT, BUILD))
    assert defined["store_version"][0].startswith("manager/store/") and len(used) > 1000
    findings = linkage.upward(ROOT, defined, used)
    assert not findings, "\n" + "\n".join(findings)


def test_a_call_to_a_higher_module_is_found():
    defined = {"bridge_add": ["net/bridge/bridge.c"], "link_add": ["net/kernel/link.c"]}
    used = [("net/kernel/link.c", "bridge_add"), ("net/bridge/bridge.c", "link_add"), ("net/kernel/link.c", "free")]
    finding, = linkage.upward(ROOT, defined, used)
    assert finding.startswith("net/kernel/link.c: the use of bridge_add")
