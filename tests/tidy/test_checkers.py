"""
Every checker sees what it is for: each test builds a small tree with one violation, next to things
that look like it and are right, and expects exactly that one.
"""

import json
from pathlib import Path

import pytest

import analysers
import documents
import floors
import libraft
import manual
import mechanisms
import messages
import pytests
import sizes
import suppressions
import words

ROOT = Path(__file__).resolve().parents[2]
OPENING = "/*\n * A small room.\n */\n"


def write(root, name, text):
    path = root / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    return root


def one(findings, *parts):
    assert len(findings) == 1, findings
    for part in parts:
        assert part in findings[0]


def test_upward_arrow(tmp_path):
    write(tmp_path, "model/node.h", OPENING)
    write(tmp_path, "model/node.c", '#include "model/node.h"\n/* #include "api/x.h" */\n')
    write(tmp_path, "base/buf.c", '\n#include "model/node.h"\n')
    one(floors.upward(tmp_path), "base/buf.c:2", "runs upward from base")


@pytest.mark.parametrize("code", [
    "x = n->raft.state;", "x = (&n->raft)->state;", "x = node.raft\n\t.id;",
    "const struct raft *r = &n->raft; x = r->id;", "struct raft *a = f(), *b = a; x = (*b).id;",
    "x = ((struct raft *)io->data)->id;", "x = offsetof(struct raft, id);",
])
def test_private_state_of_libraft_is_reported_outside_its_file(tmp_path, code):
    write(tmp_path, "manager/raft/impl.h", "#include <raft.h>\nstruct node { struct raft raft; };\n")
    include = '#include "manager/raft/impl.h"\n'
    write(tmp_path, "manager/raft/libraft.c", include + code)
    write(tmp_path, "manager/raft/good.c", include + "/* raft.state */ struct raft_io *r; f(&n->raft, r->data);")
    write(tmp_path, "node/spec.c", "x = spec.raft.election_tick;")
    write(tmp_path, "node/bad.c", include + code)
    one(libraft.private_state(tmp_path), "node/bad.c:2", "libraft.h")


def test_rooms_of_a_floor(tmp_path):
    for name in ("buf.h", "time/zone.h", "crypt/tls.h", "attic/x.h"):
        write(tmp_path, f"base/{name}", "")
    write(tmp_path, "base/crypt/tls.c", '#include "base/buf.h"\n#include "base/time/zone.h"\n')
    one(floors.upward(tmp_path), "base/crypt/tls.c:2", "from the module crypt to time")
    write(tmp_path, "base/crypt/tls.c", "")
    write(tmp_path, "base/attic/x.c", '#include "base/buf.h"\n')
    one(floors.upward(tmp_path), "from the module attic")


def test_a_feature_directory_has_the_rules_of_its_module():
    assert not floors.arrow("manager/rules/backup/a.c", "manager/rules/stack/b.h")
    assert not floors.arrow("manager/control/stack/a.c", "manager/rules/backup/b.h")
    assert "from the module rules to control" in floors.arrow("manager/rules/stack/a.c", "manager/control/stack/b.h")
    assert "from the module . to backup" in floors.arrow("api/image/a.c", "api/backup/b.h")
    assert not floors.arrow("api/a.c", "agent/engine/logs/engine_logs.h")
    assert "runs upward" in floors.arrow("api/a.c", "agent/engine/container/shim_link.h")


def test_rooms_stand_on_one_another():
    """No two of them stand on each other, however far around."""
    for floor, rooms in floors.ROOMS.items():
        done = []
        while len(done) < len(rooms):
            ready = [room for room, below in rooms.items()
                     if room not in done and all(other in done for other in below)]
            assert ready, f"a circle in {floor}: {sorted(set(rooms) - set(done))}"
            done += ready


def test_missing_and_bare_includes(tmp_path):
    write(tmp_path, "base/buf.c", '#include "base/gone.h"\n#include "buf.h"\n')
    write(tmp_path, "base/buf.h", "")
    missing, bare = floors.upward(tmp_path)
    assert "base/gone.h does not exist" in missing and "folder/file.h" in bare


def test_api_sees_faces_only(tmp_path):
    for name in ("agent/engine/engine.h", "agent/inside.h", "manager/manager.h"):
        write(tmp_path, name, "")
    write(tmp_path, "api/x.c", '#include "agent/engine/engine.h"\n#include "manager/manager.h"\n'
          '#include "agent/inside.h"\n')
    one(floors.upward(tmp_path), "x.c:3", "agent/inside.h")


def test_container_has_libc_only(tmp_path):
    for name in ("buf", "json"):
        write(tmp_path, f"base/{name}.h", "")
    write(tmp_path, "runtime/container/x.c", '#include "base/buf.h"\n#include <sched.h>\n'
          '#include "base/json.h"\n')
    one(floors.upward(tmp_path), "x.c:3", "libc-only")
    write(tmp_path, "runtime/container/x.c", "#include <seccomp.h>\n#include <uv.h>\n")
    one(floors.upward(tmp_path), "x.c:2", "libc, libseccomp and jansson alone")


def test_shim_stands_on_container_only(tmp_path):
    write(tmp_path, "runtime/container/x.h", "")
    write(tmp_path, "model/x.h", "")
    write(tmp_path, "main/shoald.c", '#include "model/x.h"\n')
    write(tmp_path, "main/shoal-shim.c", '#include "runtime/container/x.h"\n#include "model/x.h"\n')
    one(floors.upward(tmp_path), "main/shoal-shim.c:2", "model/x.h")
    write(tmp_path, "main/shoal-shim.c", '#include "runtime/container/x.h"\n')
    write(tmp_path, "runtime/oci/y.h", "")
    write(tmp_path, "main/shoal-oci.c", '#include "runtime/oci/y.h"\n')
    assert floors.upward(tmp_path) == []
    write(tmp_path, "runtime/oci/y.c", '#include "runtime/container/x.h"\n#include "model/x.h"\n')
    one(floors.upward(tmp_path), "runtime/oci/y.c:2", "model/x.h")


def test_libraries_have_one_user(tmp_path):
    write(tmp_path, "net/x.c", "#include <netlink/netlink.h>\n")
    write(tmp_path, "agent/x.c", "#include <netlink/netlink.h>\n#include <uv.h>\n")
    one(floors.upward(tmp_path), "agent/x.c:1", "for net alone")


def test_scheduler_is_pure(tmp_path):
    write(tmp_path, "base/clock.h", "")
    write(tmp_path, "scheduler/x.c", '#include <string.h>\n#include "base/clock.h"\n')
    one(floors.upward(tmp_path), "scheduler/x.c:2", "no clock")


def test_cycles(tmp_path):
    write(tmp_path, "base/a.h", '#include "base/b.h"\n')
    write(tmp_path, "base/c.h", '#include "base/b.h"\n')
    write(tmp_path, "base/b.h", "")
    assert not floors.cycles(tmp_path)
    write(tmp_path, "base/b.h", '#include "base/a.h"\n')
    one(floors.cycles(tmp_path), "base/a.h -> base/b.h -> base/a.h")


def test_cycle_of_folders(tmp_path):
    write(tmp_path, "net/a.c", '#include "runtime/image/x.h"\n')
    write(tmp_path, "runtime/image/a.c", '#include "net/x.h"\n')
    one(floors.cycles(tmp_path), "net/ -> runtime/image/ -> net/")


def test_long_file(tmp_path):
    write(tmp_path, "base/fits.c", "\n" * sizes.FILE_LINES)
    write(tmp_path, "deploy/long", "#\n" * (sizes.FILE_LINES + 1))
    one(sizes.long_files(tmp_path), "deploy/long:1", "801")


def body(lines):
    return "{\n" + "\tx();\n" * (lines - 2) + "}\n"


def test_long_function(tmp_path):
    write(tmp_path, "base/a.c",
          'static const char *table[] = {\n' + '\t"(){",\n' * 100 + "};\n"
          "/* int commented(void) {\n" + "\n" * 100 + " */\n"
          "#define M(x) do { \\\n" + "\\\n" * 100 + " } while (0)\n"
          "struct __attribute__((packed)) wide {\n" + "\tint a;\n" * 100 + "};\n"
          "static int fits(void (*cb)(void), int x)\n" + body(sizes.FUNCTION_LINES)
          + "int long_one(const char *s)\n" + body(sizes.FUNCTION_LINES + 1)
          + "__attribute__((format(printf, 1, 2))) static void\nfits_too(const char *f, ...)\n"
          + body(3))
    one(sizes.long_functions(tmp_path), "long_one() has 71 lines")


def test_opening_comment(tmp_path):
    write(tmp_path, "base/good.c", OPENING)
    write(tmp_path, "base/bad.c", "/* short */\n#include <x.h>\n")
    one(sizes.no_opening(tmp_path), "base/bad.c")


def test_guard(tmp_path):
    write(tmp_path, "base/good.h", OPENING + "#pragma once\n")
    write(tmp_path, "base/bad.h", OPENING + "/* #pragma once */\n")
    one(sizes.no_guard(tmp_path), "base/bad.h")


def test_banned_calls(tmp_path):
    write(tmp_path, "base/a.c",
          'int f(void)\n{\n\t/* strcpy(a, b) */\n\tputs("system(x)");\n\top->system(1);\n'
          "\tmy_sprintf(x);\n\tsnprintf(x);\n\treturn strcpy (a, b);\n}\n")
    one(words.banned_calls(tmp_path), "a.c:8", "strcpy()")
    for call in words.BANNED:
        write(tmp_path, "base/a.c", f"int x = {call}(y);\n")
        one(words.banned_calls(tmp_path), call)


def test_a_message_is_not_compared_with_fixed_words(tmp_path):
    write(tmp_path, "model/swarm/status_codes.c", 'int x = str_same(s->message, "waiting");\n')
    for test in ('strstr(err_text(&e), "page not found")', 'strstr(e->msg, NOT_FOUND)',
                 'strcmp(str_or_empty(t->status.message),\n\tTASK_WAITS)',
                 'str_has_prefix(str_or_empty(r->prune.error), POSTPONED)'):
        write(tmp_path, "cli/a.c", f'int x = strcmp(e->msg, last.msg) + strcmp(name, "self");\nint y = {test};\n')
        one(messages.compared_messages(tmp_path), "a.c:2", "tests the words of a message")


def test_only_the_spawn_helper_starts_programs(tmp_path):
    for path in "base/spawn.c", "tests/unit/a.c":
        write(tmp_path, path, "int x = execvp(y);\n")
    for call in "posix_spawnp", "uv_spawn", "vfork", "execl", "execvpe", "SYS_execveat":
        write(tmp_path, "cli/a.c", f"/* execve() */\nint x = db_exec(y) + {call}(y);\n")
        one(words.own_spawns(tmp_path), "cli/a.c:2", call)


@pytest.mark.parametrize("owner, other, name", [
    ("runtime/tool/tool_spawn.c", "builder/source/a.c", "seccomp_connect_spawn"),
    ("runtime/registry/download.c", "runtime/registry/a.c", "curl_easy_init"),
    ("agent/engine/container/container_get.c", "agent/engine/a.c", "net_dial_socket"),
    ("cli/wait.c", "cli/swarm/a.c", "usleep"),
    ("base/timer.c", "agent/a.c", "uv_timer_init"),
    ("base/job.c", "api/a.c", "uv_queue_work"),
])
def test_a_second_copy_of_a_mechanism_is_found(tmp_path, owner, other, name):
    for path in owner, other, "tests/unit/a.c":
        write(tmp_path, path, f"/* {name}() */\nint x = {name}(y);\n")
    one(mechanisms.second_copies(tmp_path), f"{other}:2", name)


def test_only_base_fs_creates_files_from_untrusted_names(tmp_path):
    write(tmp_path, "base/fs/create.c", "int x = symlinkat(a, b, c);\n")
    write(tmp_path, "base/tar/a.c", "int x = unlinkat(a, b, 0);\nint y = symlinkat(a, b, c);\n")
    one(words.creating_calls(tmp_path), "base/tar/a.c:2", "symlinkat()")


def test_tests_may_use_the_shell(tmp_path):
    write(tmp_path, "tests/unit/a.c", "int x = system(y);\nint z = strcpy(y);\n")
    one(words.banned_calls(tmp_path), "tests/unit/a.c:2", "strcpy()")


def test_unfinished(tmp_path):
    write(tmp_path, "base/a.c", 'mkstemp("a.XXXXXX");\n/* FIX' "ME: later */\n")
    one(words.unfinished(tmp_path), "a.c:2")


def test_foreign(tmp_path):
    write(tmp_path, "deploy/a", 'upper=$dir/work/tmp\n"%s/work/main"\nread /wor' "k/main/x\n")
    one(words.foreign(tmp_path), "deploy/a:3")
    write(tmp_path, "deploy/a", "curl http://deb.debian" ".org/x\n")
    one(words.foreign(tmp_path), "deploy/a:1")


def test_sleeps(tmp_path):
    write(tmp_path, "tests/unit/a.c", "void wait_for(void)\n{\n\tusleep(1);\n}\n"
          "void f(void)\n{\n\trun(\"sleep 5\");\n\tusleep(1);\n}\n")
    one(words.sleeps(tmp_path), "tests/unit/a.c:8")
    write(tmp_path, "tests/unit/a.c", "")
    write(tmp_path, "tests/deploy/a.py", 'import time\n\n\ndef wait_until():\n    time.sleep(1)\n'
          '\n\ndef test_it():\n    run("sleep 100")\n    time.sleep(1)\n')
    one(words.sleeps(tmp_path), "tests/deploy/a.py:10")
    write(tmp_path, "tests/deploy/a.py", "")
    write(tmp_path, "tests/host/a.sh", '#!/bin/bash\nrun "sleep 3"\ntrue; sleep 3\n')
    one(words.sleeps(tmp_path), "tests/host/a.sh:3")


@pytest.mark.parametrize("text, what", [
    ("def wait_a_bit(): time.sleep(1)", "a sleep"),
    ("from time import sleep", "a sleep"),
    ("select.select([], [], [], 1)", "a sleep"),
    ("while not done():\n    assert time.monotonic() < end", "a loop with a deadline"),
    ("while time.time() < end:\n    if done():\n        break", "a loop with a deadline"),
    ("def wait_until(condition): pass", "another wait_until()"),
])
def test_own_waits(tmp_path, text, what):
    write(tmp_path, "tests/chaos/a.py", 'while time.monotonic() < end:\n    run("time.sleep(1)")\n')
    write(tmp_path, "tests/waiting.py", text)
    write(tmp_path, "tests/host/a.py", text)
    one(pytests.own_waits(tmp_path), "tests/host/a.py:1", what)


@pytest.mark.parametrize("text", ["import os, test_b", "from test_b import c", "def f(): import host.test_b"])
def test_imported_tests(tmp_path, text):
    write(tmp_path, "tests/host/test_b.py", "import pytest\nfrom alib import test_image\n")
    write(tmp_path, "tests/host/test_a.py", text)
    one(pytests.imported_tests(tmp_path), "tests/host/test_a.py:1", "test_b")


def test_files_without_tests(tmp_path):
    write(tmp_path, "tests/host/test_a.py", "def tset_it(): pass")
    write(tmp_path, "tests/host/test_b.py", "def test_it(): pass")
    one(pytests.files_without_tests(tmp_path), "tests/host/test_a.py:1", "no test function")


def test_documents(tmp_path):
    write(tmp_path, "base/a.c", "/* docs/here.md */\n")
    write(tmp_path, "docs/here.md", "# The `room` a-b\n[up](../README.md#top) [it](#the-room-a-b) [x](https://x/y)\n")
    write(tmp_path, "README.md", "# Top\n`base/a.c` `a.c` `base/NAME.c` base/*.c `shim.json` docs/here.md, base/x/y\n")
    one(documents.astray(tmp_path), "README.md:2", "base/x/y is not in the tree")
    write(tmp_path, "README.md", "# Top\n`b.c`\n")
    one(documents.astray(tmp_path), "README.md:2", "b.c is not in the tree")
    write(tmp_path, "README.md", "# Other\n")
    one(documents.astray(tmp_path), "docs/here.md:2", "no such heading")
    write(tmp_path, "README.md", "# Top\n[a](docs/gone.md)\n")
    one(documents.astray(tmp_path), "README.md:2", "docs/gone.md does not exist")
    write(tmp_path, "README.md", "# Top\n")
    write(tmp_path, "base/a.c", "/* see docs/gone.md */\n")
    one(documents.astray(tmp_path), "base/a.c:1", "docs/gone.md does not exist")


def test_a_long_guide_is_reported(tmp_path):
    write(tmp_path, "docs/generated.md", "<!-- Generated -->" + " word" * 90_000)
    write(tmp_path, "docs/guide/0.md", "word " * 5_000)
    write(tmp_path, "docs/other.md", "word " * 90_000)
    write(tmp_path, "docs/guide/1.md", "word")
    one(manual.long_guide(tmp_path), "docs/guide has 5001 words")
    for page in range(6):
        write(tmp_path, f"docs/guide/{page}.md", "word")
    one(manual.long_guide(tmp_path), "6 pages")


def test_a_page_that_the_index_does_not_lead_to_is_reported(tmp_path):
    write(tmp_path, "docs/README.md", "[a](guide/a.md#top)")
    write(tmp_path, "docs/guide/a.md", "[b](../b.md) [index](../README.md)")
    write(tmp_path, "docs/b.md", "")
    write(tmp_path, "docs/lost.md", "[b](b.md)")
    one(manual.unreachable_pages(tmp_path), "docs/lost.md")


def test_names_that_differ_in_case(tmp_path):
    for name in ("docs/PLAN.md", "docs/plan.md", "docs/plans.md"):
        write(tmp_path, name, "")
    one(documents.same_names(tmp_path), "docs/PLAN.md and docs/plan.md")


def test_a_retired_word_is_found_except_in_a_string(tmp_path):
    write(tmp_path, "base/a.c", 'char *unanchored = "Leftovers";\nint slot_errands;\n')
    one(words.retired_words(tmp_path), "base/a.c:2: 'errand' is not used here: write activity")


def test_unused_bounds(tmp_path):
    write(tmp_path, "base/limits/a.h", "#define LIMIT_A (2 * LIMIT_C)\n")
    write(tmp_path, "base/limits/b.h", "#define LIMIT_B 2\n#define LIMIT_C 3\n")
    write(tmp_path, "base/a.c", "int a = LIMIT_A; /* LIMIT_B */\n")
    write(tmp_path, "tests/unit/test_a.c", "int b = LIMIT_B;\n")
    one(words.unused_limits(tmp_path), "LIMIT_B is used nowhere")


def commands(root, *names):
    """A build directory with the compile commands of these files, and the settings of the tree."""
    build = root / "build"
    build.mkdir()
    (build / "compile_commands.json").write_text(json.dumps([
        {"directory": str(root), "file": str(root / name), "command": f"clang -I. -c {name}"}
        for name in names]))
    for name in (".clang-format", *analysers.SETTINGS["clang-tidy"], *analysers.SETTINGS["cppcheck"]):
        write(root, name, (ROOT / name).read_text())
    return build


def able(tool):
    if analysers.unfit(tool):
        pytest.skip(analysers.unfit(tool))


@pytest.mark.lint
def test_clang_format(tmp_path):
    able("clang-format")
    commands(tmp_path)
    write(tmp_path, "base/good.c", "int f(void)\n{\n\treturn 1;\n}\n")
    write(tmp_path, "base/bad.c", "int f(void) {\n  return 1;\n}\n")
    one(analysers.misformatted(tmp_path), "base/bad.c: run clang-format")


LEAK = """#include <stdlib.h>
int f(int n);
int f(int n)
{
\tchar *p = malloc(10);

\tif (!p)
\t\treturn 0;
\tif (n)
\t\treturn 1;
\tfree(p);
\treturn 2;
}
"""


@pytest.mark.lint
def test_cppcheck(tmp_path):
    able("cppcheck")
    write(tmp_path, "base/leak.c", LEAK)
    write(tmp_path, "base/good.c", "int g(void)\n{\n\treturn 1;\n}\n")
    build = commands(tmp_path, "base/leak.c", "base/good.c")
    one(analysers.cppcheck_across_files(tmp_path, build), "base/leak.c:10", "memleak")
    one(analysers.analyse(tmp_path, build, "cppcheck", tmp_path / "memory"), "base/leak.c:10", "memleak")


@pytest.mark.lint
def test_clang_tidy(tmp_path):
    able("clang-tidy")
    write(tmp_path, "base/size.h", "#define DIVISOR(n) ((n) ? (n) : 1)\n")
    write(tmp_path, "base/a.c", '#include "base/size.h"\nint f(int n);\nint f(int n)\n{\n'
          "\tif (n)\n\t\treturn 1;\n\treturn 10 / DIVISOR(n);\n}\n")
    build = commands(tmp_path, "base/a.c")
    memory = tmp_path / "memory"
    assert not analysers.analyse(tmp_path, build, "clang-tidy", memory)
    assert len(list(memory.iterdir())) == 3  # the analysis and its two files
    # What was clean is judged again when a header that it includes has changed.
    write(tmp_path, "base/size.h", "#define DIVISOR(n) (n)\n")
    one(analysers.analyse(tmp_path, build, "clang-tidy", memory), "base/a.c:7", "Division by zero")
    write(tmp_path, "base/a.c", LEAK)
    one(analysers.analyse(tmp_path, build, "clang-tidy", memory), "base/a.c:10", "leak")


@pytest.mark.parametrize("name, text, finding", [
    (suppressions.FILE, "# libuv: it is harmless\nrace:job_run\n", "names no library"),
    (suppressions.FILE, "# libraft: it is harmless\nrace:^job_run$\n", "names no library"),
    (suppressions.FILE, "# libraft: it is harmless\nrace:Uv\n", "names no library"),
    (suppressions.FILE, "# libuv: it is harmless\nrace:^UvList$\n", "has no reason"),
    (suppressions.FILE, "# libuv: it is harmless\nrace:libssl.so\n", "has no reason"),
    (suppressions.FILE, "# libuv:\nrace:libuv.so\n", "has no reason"),
    ("base/a.c", "__lsan_ignore_object(p);\n", "base/a.c: suppresses")])
def test_a_suppression_needs_a_library_and_a_reason(tmp_path, name, text, finding):
    write(tmp_path, suppressions.FILE, "# libuv: it uses atomics\nrace:libuv.so.1\n"
                                       "# libraft: it traces\nrace:^UvList$\n")
    assert not suppressions.unexplained(tmp_path)
    one(suppressions.unexplained(write(tmp_path, name, text)), finding)
