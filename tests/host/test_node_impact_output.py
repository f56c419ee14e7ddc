"""The output and exit status of `shoal node impact`, and the completion of nodes, with a daemon's canned responses."""

import json
import socket

import fakedaemon
import needs
import pytest
from fakedaemon import SHOAL, run, shoal

pytestmark = needs.SHOAL
daemon = fakedaemon.daemon

SHOWN_NODES = SHOWN_ENTRIES = 5  # LIMIT_IMPACT_SHOWN_NODES, LIMIT_IMPACT_SHOWN_ENTRIES
FINDING = {"Code": "code", "Message": "it is bound to the node", "Cure": "run `a command`"}


def lost(name, sites=(), services=(), **fields):
    def counts(entries):
        return {key: sum(e["Outcome"] == key.lower() for e in entries) for key in ("Degraded", "Interrupted", "Down")}

    outcomes = {entry["Outcome"] for entry in (*sites, *services)}
    return {"ID": name, "Hostname": name, "Quorum": True, "LostWrites": "none", "Sites": sites, "Services": services,
            "Outcome": next((o for o in ("down", "interrupted", "degraded") if o in outcomes), "unaffected"),
            "SiteCounts": counts(sites), "ServiceCounts": counts(services), **fields}


def site(name, outcome="down", **fields):
    return {"Kind": "route", "Name": name, "Service": "web", "Outcome": outcome, **fields}


def service(name, outcome, **fields):
    return {"Name": name, "Outcome": outcome, "RunningTasks": 1, "LostTasks": 1, "ReplacedTasks": 1, **fields}


@pytest.fixture
def impact(daemon, monkeypatch):
    """Runs the command against a report with these nodes."""
    def command(nodes, *argv, down=()):
        report = {"SiteDown": bool(down) or any(node["SiteCounts"]["Down"] for node in nodes), "DownSites": down,
                  "Nodes": nodes}
        for path in "/impact", "/nodes/w1/impact":
            monkeypatch.setitem(fakedaemon.ANSWERS, f"GET {path}", report)
        return shoal(daemon, "node", "impact", *argv)

    return command


def test_the_worst_node_comes_first_with_its_findings(impact):
    done = impact([
        lost("m1", services=[service("web", "degraded", RunningTasks=3)]),
        lost("m2", Quorum=False, Findings=[{"Code": "quorum-lost", "Message": "no quorum", "Cure": "promote one"}]),
        lost("w1", [site("shop.test", "interrupted", Downtime=20_100_000_000)],
             [service("db", "interrupted", Downtime=20 * 10**9, LostWrites="recent",
                      CopiedAt="2027-01-02T03:04:05Z")],
             Downtime=20_100_000_000, LostWrites="recent"),
        lost("w2", [site("blog.test")],
             [service("blog", "down", ReplacedTasks=0, LostWrites="all", Findings=[FINDING])],
             LostWrites="all")])
    assert (done.returncode, done.stderr) == (1, "")
    assert done.stdout == """\
LOST NODE   QUORUM    SITES           SERVICES        DOWNTIME     LOST WRITES
w2          holds     1 down          1 down          indefinite   all
m2          lost      -               -               -            none
w1          holds     1 interrupted   1 interrupted   21s          recent
m1          holds     -               1 degraded      -            none

If w2 is lost:
  DOWN         Site blog.test of service web
  DOWN         Service blog: 1 of 1 task lost, 0 replaced
               Lost writes: all, unless the node returns
               Cause: it is bound to the node
               Cure: run `a command`

If m2 is lost:
  SWARM        no quorum
               Cure: promote one

If w1 is lost:
  INTERRUPTED  Site shop.test of service web, for up to 21s
  INTERRUPTED  Service db, for up to 20s: 1 of 1 task lost, 1 replaced
               Lost writes: those since 2027-01-02 03:04:05 +0000 UTC

A site would stay down after the loss of w2.
"""


@pytest.mark.parametrize("count", [SHOWN_NODES, SHOWN_NODES + 1, 100])
def test_an_overview_has_the_details_of_only_some_nodes(impact, count):
    out = impact([lost(f"w{n}", [site("shop.test")]) for n in range(count)]).stdout
    assert [line.split()[0] for line in out.splitlines()[1:count + 1]] == [f"w{n}" for n in range(count)]
    assert out.count("is lost:") == SHOWN_NODES
    assert (f"For the findings of {count - SHOWN_NODES} more" in out) == (count > SHOWN_NODES)
    assert out.endswith(f"any of the first {count} nodes of the table.\n" if count > SHOWN_NODES else "w3 or w4.\n")


@pytest.mark.parametrize("count", [SHOWN_ENTRIES, SHOWN_ENTRIES + 1])
def test_only_a_named_node_has_all_its_entries(impact, count):
    node = lost("w1", [site(f"s{n}.test") for n in range(count)],
                [*(service(f"db{n}", "down") for n in range(count)), service("web", "degraded")])
    out = impact([node, lost("w2")]).stdout
    assert out.count(" Site ") == out.count(" Service ") == SHOWN_ENTRIES
    assert ("run `shoal node impact w1`" in out) == (count > SHOWN_ENTRIES)
    out = impact([node], "w1").stdout
    assert (out.count(" Site "), out.count(" Service ")) == (count, count + 1)


def test_control_characters_do_not_reach_the_terminal(impact):
    text = "a\x1b[2J\n\tb"
    findings = [{"Code": "code", "Message": text, "Cure": text}]
    out = impact([lost(text, [site(text, Service=text, Findings=findings)], [service(text, "down")], Findings=findings,
                       Truncated=True), lost("w2")]).stdout
    assert "\x1b" not in out and out.count(r"a\x1b[2J\n\tb") == 11


def test_the_exit_status_tells_a_site_that_stays_down_from_an_error(impact):
    survives = [lost("w1", [site("shop.test", "interrupted")], [service("batch", "down")])]
    done = impact(survives)
    assert (done.returncode, done.stdout.splitlines()[-1]) == (0, "No site would stay down.")
    done = impact([lost("w1", [site("shop.test")])], "--format=json")
    assert done.returncode == 1 and json.loads(done.stdout)["Nodes"][0]["Sites"][0]["Name"] == "shop.test"
    for argv in ["absent"], [""], ["w1", "w2"], ["--format=yaml"]:
        done = impact(survives, *argv)
        assert (done.returncode, done.stdout) == (2, "") and done.stderr, argv


@pytest.mark.parametrize("manual", [False, True])
def test_clients_that_need_the_operator_make_the_downtime_indefinite(impact, manual):
    done = impact([lost("w1", [site("shop.test", "degraded", Downtime=10**9)], Downtime=10**9, NeedsOperator=manual)])
    assert done.returncode == 0 and ("Some clients could fail until you act." in done.stdout) == manual
    assert done.stdout.splitlines()[1].split()[-2] == ("indefinite" if manual else "1s")


@pytest.mark.parametrize("count", [SHOWN_ENTRIES, SHOWN_ENTRIES + 1])
def test_the_verdict_names_the_sites_that_are_down_already(impact, count):
    done = impact([lost("w1")], down=["a\x1b", *"bcdef"][:count])
    rest = " and other sites" if count > SHOWN_ENTRIES else ""
    assert done.returncode == 1 and done.stdout.splitlines()[-2:] == [
        rf"Down already: a\x1b, b, c, d, e{rest}. For the cause, run `shoal status`.", "No other site would stay down."]


def test_node_commands_complete_the_plain_names_of_nodes(daemon, monkeypatch):
    monkeypatch.setitem(fakedaemon.ANSWERS, "GET /nodes",
                        [fakedaemon.node(f"id{n}", name, False) for n, name in enumerate(["m1", "w1", "w2", "w;x"])])

    def offered(*words):
        out = shoal(daemon, "__complete", "-H", f"unix://{daemon.path}", *words).stdout
        return [line.split("\t")[0] for line in out.splitlines()]

    assert offered("node", "impact", "w") == offered("node", "rm", "m1", "w") == ["w1", "w2"]
    asked = len(daemon.seen)
    assert not offered("node", "impact", "w1", "") + offered("node", "add", "")
    assert not offered("node", "impact", "--format", "")
    assert len(daemon.seen) == asked


@pytest.mark.slow
def test_completion_gives_up_on_a_daemon_that_hangs(daemon, tmp_path):
    """It waits for LIMIT_COMPLETION_MS."""
    with socket.socket(socket.AF_UNIX) as silent:
        silent.bind(str(tmp_path / "silent"))
        silent.listen()
        done = run(SHOAL, daemon, "__complete", "-H", f"unix://{tmp_path}/silent", "node", "impact", "")
    assert (done.returncode, done.stdout, done.stderr) == (1, "", "")
