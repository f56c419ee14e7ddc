"""Tests of timing.py, and of the helpers that replace what it rejects."""

import textwrap

import pytest

import timing
from waiting import check_latency, chosen_seed


def findings(root, name, text):
    path = root / name
    path.parent.mkdir(parents=True)
    path.write_text(text)
    return timing.wall_time_bounds(root)


def python(root, body):
    return findings(root, "tests/host/test_a.py", (
        "SHORT_S = 5\n"
        "def measure():\n    begin = time.monotonic()\n    return time.monotonic() - begin\n"
        "def test():\n    begin = time.monotonic()\n" + textwrap.indent(body, "    ")))


def c(root, body):
    return findings(root, "tests/unit/test_a.c", f"static void test(void)\n{{\n{body}\n}}\n")


@pytest.mark.parametrize("body, what", [
    ("assert time.monotonic() - begin < 8", timing.BOUND),
    ("assert done and 60 >= time.time() - begin", timing.BOUND),
    ("assert 1 <= measure() < 12", timing.BOUND),
    ("took = (time.monotonic() - begin) * 1000\nassert took <= 5", timing.BOUND),
    ("times.append(measure())\nassert max(times) < 2", timing.BOUND),
    ("end = time.monotonic() + 10\nassert time.monotonic() < end", timing.BOUND),
    ("assert measure() < 1  # timing: a comment does not allow this", timing.BOUND),
    ("wait_for('it', done, 5)", timing.TIMEOUT),
    ("process.communicate(timeout=SHORT_S)", timing.TIMEOUT),
    ("sock.settimeout(0.5)", timing.TIMEOUT),
    ("def read(timeout=10): pass", timing.TIMEOUT),
])
def test_python_is_rejected(tmp_path, body, what):
    line = 7 + body.count("\n")
    assert python(tmp_path, body) == [f"tests/host/test_a.py:{line}: {what}"]


@pytest.mark.parametrize("body", [
    "assert time.monotonic() - begin >= 2",
    "assert 2 <= measure()",
    "assert begin - 1 <= stamp <= time.time()",
    "assert time.process_time() - cpu < 1",
    "check_latency('it', measure(), 2)",
    "wait_for('it', done, 30, every=0.1)",
    "assert_stays('it', done, seconds=2)",
    "select.select([sock], [], [], 0)",
    "', '.join(names)",
    "thread.join(0.3)  # timing: expected to expire",
    "# timing: expected to expire\nthread.join(0.3)",
])
def test_python_is_accepted(tmp_path, body):
    assert not python(tmp_path, body)


@pytest.mark.parametrize("body, what", [
    ("assert_true(clock_mono_ms() - t < 150);", timing.BOUND),
    ("assert_true(150 > uv_now(&r->loop) - r->began);", timing.BOUND),
    ("assert_false(uv_hrtime() - t > 150);", timing.BOUND),
    ("assert_in_range(clock_mono_ms() - t, 100,\n5000);", timing.BOUND),
    ("got.took = clock_mono_ms() - t; assert_true(got.took <= 9);", timing.BOUND),
    ("end = clock_mono_ms() + 6000;", timing.TIMEOUT),
    ("assert_true(rig_until(&r, done, 1000));", timing.TIMEOUT),
    ("#define WAIT_MS 8000", timing.TIMEOUT),
])
def test_c_is_rejected(tmp_path, body, what):
    assert c(tmp_path, body) == [f"tests/unit/test_a.c:3: {what}"]


@pytest.mark.parametrize("body", [
    "assert_true(uv_now(&r->loop) - r->began >= 290);",
    "assert_true(thread_cpu_ms() - t < 2000);",
    'check_latency("it", clock_mono_ms() - t, 150);',
    "assert_true(rig_until(&r, done, TEST_DEADLINE_MS));",
    "assert_false(wait_for(s, fd, 100));",
    "end = clock_mono_ms() + 1000; /* timing: expected to expire */",
    "/* assert_true(clock_mono_ms() - t < 150); */",
])
def test_c_is_accepted(tmp_path, body):
    assert not c(tmp_path, body)


def test_a_latency_limit_is_enforced_only_on_request(monkeypatch, capsys):
    monkeypatch.delenv("SHOAL_CHECK_LATENCY", raising=False)
    check_latency("failover", 2.5, 2)
    assert capsys.readouterr().out == "latency: failover 2500.0 ms, limit 2000 ms\n"
    monkeypatch.setenv("SHOAL_CHECK_LATENCY", "1")
    check_latency("failover", 1.5, 2)
    with pytest.raises(AssertionError, match="failover took 2.500 s"):
        check_latency("failover", 2.5, 2)


def test_the_seed_is_fixed_unless_it_is_set(monkeypatch, capsys):
    monkeypatch.delenv("SHOAL_SEED", raising=False)
    assert chosen_seed() == 1
    monkeypatch.setenv("SHOAL_SEED", "77")
    assert chosen_seed() == 77
    assert capsys.readouterr().out == "repeat with SHOAL_SEED=1\nrepeat with SHOAL_SEED=77\n"
