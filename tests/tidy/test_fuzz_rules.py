"""Each rule for fuzzers reports a small tree with one violation."""

import fuzz_rules
import fuzzers
import pytest

FUZZER = "tests/fuzz/base/fuzz_url.c"
OPENING = "/*\n * Input: URLs\n * Runs in: `shoald`\n * Covers: base/url.c:url_*\n */\n"
PARSER = "int url_parse(void)\n{\n}\nint is_sparse(void)\n{\n\treturn url_parse(); /* strsep() */\n}\n"
TREE = {FUZZER: OPENING, "base/url.c": PARSER, "base/proc.c": "int stat_parse(void)\n{\n}\n",
        "tests/fuzz/corpus/url/seed": "a", fuzz_rules.EXEMPT: "# The kernel writes it.\nbase/proc.c\n",
        fuzz_rules.README: fuzz_rules.TABLE_HEAD + "| URLs | `shoald` | `url` |\n\nMore text.\n"}


def findings_with(root, changes):
    for name, text in (TREE | changes).items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
    return [*fuzz_rules.parsers_without_fuzzer(root), *fuzz_rules.invalid_fuzzers(root),
            *fuzz_rules.outdated_parser_table(root)]


@pytest.mark.parametrize("changes, expected", [
    ({"base/url.c": PARSER + "int host_decode(void)\n{\n}\n"}, "base/url.c:9: no fuzzer covers host_decode()"),
    ({"net/a.c": 'int take(char *p)\n{\n\tstrsep(&p, ",");\n}\n'}, "no fuzzer covers take()"),
    ({fuzz_rules.EXEMPT: "# A title.\n\nbase/proc.c\n"}, "has no reason"),
    ({fuzz_rules.EXEMPT: "# Why.\nbase/proc.c\nbase/url.c\n"}, "base/url.c needs no exemption"),
    ({fuzz_rules.EXEMPT: "# Why.\nbase/proc.c\nbase/url.c:gone\n"}, "no function that matches gone"),
    ({FUZZER: OPENING.replace(" */", " * Dictionary: gone.c\n */")}, "gone.c is neither a file nor a directory"),
    ({FUZZER: OPENING.replace(" */", " * Goal: 50\n */")}, "only a stateful fuzzer"),
    ({FUZZER: OPENING.replace("Covers", "covers"), "base/url.c": ""}, "lacks the field Covers"),
    ({FUZZER: OPENING.replace("URLs", "Names")}, "the table of parsers is out of date"),
    ({f"tests/fuzz/corpus/url/{n}": "" for n in range(fuzzers.SEED_FILES_MAX)}, "101 seeds"),
    ({"tests/fuzz/corpus/url/large": "a" * fuzzers.SEED_BYTES_MAX}, "65537 bytes of seeds"),
    ({"tests/fuzz/corpus/url.tar.gz": "a" * (fuzzers.GENERATED_BYTES_MAX + 1)}, "url.tar.gz has more than"),
    ({"tests/fuzz/corpus/gone/seed": "a"}, "belongs to no fuzzer"),
])
def test_a_violation_is_the_only_finding(tmp_path, changes, expected):
    (finding,) = findings_with(tmp_path, changes)
    assert expected in finding


def test_an_update_replaces_only_the_table(tmp_path):
    findings_with(tmp_path, {FUZZER: OPENING.replace("URLs", "Names")})
    fuzz_rules.update_parser_table(tmp_path)
    assert (tmp_path / fuzz_rules.README).read_text() == TREE[fuzz_rules.README].replace("URLs", "Names")
