"""`sluicemq status`: output and exit status."""

import io
import json
import re
import subprocess
import sys
from dataclasses import replace
from itertools import takewhile

import pytest
from rich.console import Console
from typer.testing import CliRunner

from admin.cli import status
from admin.cli.main import app
from admin.cli.status_page import Page, number
from admin.cluster import cluster as cluster_module
from admin.cluster.cluster import ClusterSettings
from admin.cluster.nodes import nodes_of, router_of
from admin.cluster.overview import Overview, overview
from sluicemq.contracts.client_drops import ClientDrops
from sluicemq.contracts.session_census import Census
from sluicemq.contracts.state_record import AdmissionState, Authentication, FailingCheck
from tests.admin.cluster.fakes import (
    ACTIVE,
    COORDINATOR,
    EDGE,
    GATEWAY,
    NOW,
    ROUTER,
    SINK,
    STANDBY,
    WEBHOOK,
    FakeParts,
)


def shown(fakes: FakeParts, width: int = 80) -> list[str]:
    """The page's lines."""
    page, view = Page(), fakes.states.view
    page.take(overview(view, Census(9, 2)), nodes_of(view), router_of(view))
    console = Console(width=width, record=True, file=io.StringIO())
    console.print(page.render(width))
    return console.export_text().splitlines()


def whole() -> FakeParts:
    """A healthy cluster."""
    fakes = FakeParts()
    busy = replace(GATEWAY.messages, in_per_s=12_345.6)
    fakes.states.say(
        replace(GATEWAY, messages=busy, memory_bytes=300 << 20),
        fakes.other("gw2"),
        replace(ROUTER, rollovers=7),
    )
    return fakes


@pytest.mark.parametrize("width", [60, 80, 120])
def test_a_healthy_cluster_fits_the_terminal_width(width: int) -> None:
    lines = shown(whole(), width)
    text = " ".join(" ".join(lines).split())
    for part in ("2 gateways", "healthy", "12.4 k messages/s", "4 connected of 9", "running, generation 4",
                 "p50 2 ms, p99 3 ms", "5 messages"):  # fmt: skip
        assert part in text, part
    assert max(map(len, lines)) <= width
    [row] = [line for line in lines if line.split()[:1] == ["gw1"]]
    assert "running" in row
    assert "12.3 k" in row
    assert ("300 MiB" in row) is (width >= 80)


def test_the_drops_of_every_component_are_shown_by_reason():
    fakes = whole()
    fakes.states.say(
        replace(GATEWAY, counters={"shared_dropped": 3, "shared_dropped_no_member": 3}),
        replace(fakes.other("gw2"), counters={"shared_dropped": 4, "shared_dropped_no_member": 4}),
        replace(ROUTER, dropped={"missing_topic": 20, "[bold]new": 1}, dropped_per_s=2.0),
        replace(SINK, dropped={"queue_limit": 3_990}, dropped_per_s=5.0),
    )
    lines = [" ".join(line.split()) for line in shown(fakes, 120) if line.startswith("dropped")]
    assert lines == [
        "dropped 8 messages/s 4018 in all",
        "dropped 3,990 Queued messages dropped: queue full (sluicemq-sink)",
        "dropped 20 Routed messages dropped: Kafka topic missing (router)",
        "dropped 7 Shared messages dropped: no member (gw2 and gw1)",
        "dropped 1 Dropped by the router: [bold]new (router)",
    ]


def test_the_clients_with_the_most_drops_are_shown_as_text():
    fakes, name = whole(), "[bold]\x1b[2J\n"
    fleet = (ClientDrops(f"d{number}", "ttl", 1, 0) for number in range(50))
    fakes.states.say(
        replace(GATEWAY, most_dropped=(ClientDrops(name, "dropped_slow", 3, 2_000),)),
        replace(fakes.other("gw2"), most_dropped=(ClientDrops(name, "dropped_slow", 4, 1_000),)),
        replace(SINK, most_dropped=(ClientDrops("$share/g/t", "queue_limit", 5, 0), *fleet)),
    )
    lines = [line.rstrip() for line in shown(fakes)]
    first = lines.index(r"client '[bold]\x1b[2J\n': 7 dropped, last at 1970-01-01 00:00:02Z")
    assert lines[first + 1 : first + 4] == [
        "  Deliveries dropped: slow client",
        "group '$share/g/t': 5 dropped, last at 1970-01-01 00:00:00Z",
        "  Queued messages dropped: queue full",
    ]
    assert sum("dropped, last at" in line for line in lines) == 5


def test_the_versions_of_running_components_are_shown() -> None:
    fakes = whole()
    fakes.states.say(*(replace(state, version="0.2.0") for state in (GATEWAY, fakes.other("gw2"), ROUTER)))
    assert shown(fakes)[0].startswith("SluiceMQ 0.2.0  2 gateways")
    assert not [line for line in shown(fakes) if line.startswith("version")]
    fakes.states.say(replace(fakes.other("gw2"), version="0.1.0"))
    assert shown(fakes)[0].startswith("SluiceMQ 0.1.0, 0.2.0  ")
    assert "version 0.1.0: gw2" in shown(fakes)


def test_problems_are_highlighted() -> None:
    fakes = whole()
    fakes.states.say(fakes.other("gw3"))
    fakes.states.clock.now += 50
    fakes.states.say(GATEWAY, replace(ROUTER, state="failed", last_failure="it \x1b[2J broke"))
    text = "\n".join(shown(fakes))
    assert "needs attention" in text
    assert "! Gateway gw3 has not reported for 50 s" in text
    assert "\x1b" not in text
    assert "50 s ago" in text


@pytest.mark.parametrize("width", [80, 120])
def test_roles_are_shown(width):
    fakes = whole()
    fakes.states.say(EDGE, COORDINATOR)
    lines = shown(fakes, width)
    text = " ".join(" ".join(lines).split())
    assert "2 gateways, 1 coordinator, 1 edge" in text
    for part in ("healthy", "gw1 combined running 2", "edge1 edge running 2", "co1 coordinator running"):
        assert part in text
    assert max(map(len, lines)) <= width


def test_of_many_nodes_the_coordinators_the_failing_and_the_busiest_are_shown():
    fakes = whole()
    fakes.states.say(*(replace(EDGE, node=f"site{number}") for number in range(2_000)))
    failing = (FailingCheck("spool", "it is full", 0),)
    busy = replace(EDGE.messages, in_per_s=1e6)
    fakes.states.say(
        replace(EDGE, node="site998", failing=failing), replace(EDGE, node="site999", messages=busy)
    )
    lines = shown(fakes, 120)
    first_words = {line.split()[0] for line in lines if line.strip()}
    assert {"gw1", "gw2", "site998", "site999"} <= first_words
    assert "and 1,972 more nodes; --json lists all" in lines
    assert sum(line.startswith("spool ") for line in lines) == 28


def test_numbers_are_short() -> None:
    assert [number(amount) for amount in (0, 0.25, 9.5, 10, 950.4, 9_999, 12_345, 1_234_567)] == [
        "0", "0.2", "9.5", "10", "950", "9999", "12.3 k", "1.23 M",
    ]  # fmt: skip


def run(fakes: FakeParts, monkeypatch: pytest.MonkeyPatch, *options: str) -> tuple[int, str]:
    """Run the command on a simulated cluster."""

    def opened(settings: ClusterSettings) -> object:
        assert (str(settings.kafka), settings.topic_prefix) == ("127.0.0.1:1", "tbmq")
        return fakes.cluster

    monkeypatch.setattr(cluster_module, "ObservedCluster", opened)
    monkeypatch.setattr("admin.cli.kafka_options.check_access", lambda *_, **__: True)
    done = CliRunner().invoke(app, ["status", "--kafka", "127.0.0.1:1", *options])
    return done.exit_code, done.stdout


@pytest.mark.parametrize("state", [GATEWAY, ROUTER, SINK])
def test_a_failing_check_of_any_component_is_shown_and_sets_the_exit_status(monkeypatch, state):
    fakes = whole()
    fakes.states.say(replace(state, failing=(FailingCheck("work", "stalled", 1),)))
    exit_status, text = run(fakes, monkeypatch, "--once")
    assert exit_status == 1
    assert "fails its work check: stalled." in text
    assert "failing" in text
    fakes.states.say(state)
    assert run(fakes, monkeypatch, "--once")[0] == 0


def test_waiting_connects_are_shown_and_a_long_wait_is_a_warning(monkeypatch):
    fakes = whole()
    brief = AdmissionState(waiting=40, longest_wait_s=0.3, in_progress=200, limit=200)
    fakes.states.say(replace(GATEWAY, admission=brief, counters={"connects_turned_away": 7}))
    exit_status, text = run(fakes, monkeypatch, "--once")
    assert exit_status == 0
    assert "connects gw1: 40 waiting, oldest 0 s, 200 in progress, 7 turned away" in text
    fakes.states.say(replace(GATEWAY, admission=replace(brief, waiting=5_000, longest_wait_s=9.8)))
    exit_status, text = run(fakes, monkeypatch, "--once")
    assert exit_status == 1
    assert "Gateway gw1 is busy: 5,000 clients waiting to connect, for up to 10 s." in " ".join(text.split())
    assert '"longest_wait_s": 9.8' in run(fakes, monkeypatch, "--json")[1]


@pytest.mark.parametrize(
    ("name", "state", "expected"),
    [
        ("archive", "starting", 0),
        ("archive", "failed", 1),
        ("archive", "stopped", 0),
        (SINK.name, "stopped", 1),
    ],
)
def test_only_an_optional_sink_may_be_stopped(monkeypatch, name, state, expected):
    fakes = whole()
    fakes.states.say(replace(SINK, name=name, state=state))
    exit_status, text = run(fakes, monkeypatch, "--once")
    assert exit_status == expected
    assert f"{name} {state}" in text


def test_a_dead_sink_is_a_warning_until_it_is_forgotten(monkeypatch):
    fakes = FakeParts()
    fakes.states.say(SINK)
    fakes.states.clock.now += 60
    fakes.states.say(GATEWAY, ROUTER)
    assert "Sink sluicemq-sink has not reported for 60 s" in run(fakes, monkeypatch, "--once")[1]
    assert run(fakes, monkeypatch, "--forget-sink", SINK.name)[0] == 0
    assert run(fakes, monkeypatch, "--once")[0] == 0


def test_an_integration_is_shown_until_it_is_forgotten(monkeypatch):
    fakes = whole()
    fakes.states.say(WEBHOOK, replace(WEBHOOK, worker="h2\x1b[2J", state="standby"))
    assert [line.rstrip() for line in takewhile(lambda line: not line.startswith("!"), shown(fakes))][
        -4:
    ] == [
        "integration alarms (webhook, https://alarms.example.com): running",
        "  worker h1, standby h2\\x1b[2J",
        "  backlog 1200, forwarded 70, dead letters 2, dropped 3",
        "  last error 2023-11-14 22:13:20Z: HTTP 503 <b>[red]busy",
    ]
    fakes.states.say(replace(WEBHOOK, state="stopped"), replace(WEBHOOK, worker="h2\x1b[2J", state="stopped"))
    exit_status, text = run(fakes, monkeypatch, "--json")
    assert (
        exit_status,
        [integration["state"] for integration in json.loads(text)["overview"]["integrations"]],
    ) == (
        1,
        ["stopped"],
    )
    assert run(fakes, monkeypatch, "--forget-integration", "alarms")[0] == 0
    assert run(fakes, monkeypatch, "--once")[0] == 0


def test_routers_and_spools(monkeypatch):
    fakes = FakeParts()
    fakes.states.say(GATEWAY, EDGE, ACTIVE, STANDBY)
    lines = [" ".join(line.split()) for line in shown(fakes)]
    assert {"east active", "west standby"} <= set(lines)
    assert "spool edge1: 1,200 messages, 3.0 MiB of 1.0 GiB, oldest 2 min" in lines
    fakes.states.clock.now += 60
    fakes.states.say(GATEWAY, EDGE, ACTIVE)
    assert run(fakes, monkeypatch, "--once")[0] == 1
    assert run(fakes, monkeypatch, "--forget-router", "west")[0] == 0
    assert run(fakes, monkeypatch, "--once")[0] == 0


def test_json(monkeypatch: pytest.MonkeyPatch) -> None:
    fakes = whole()
    fakes.states.say(replace(ROUTER, state="failed"))
    exit_status, text = run(fakes, monkeypatch, "--json")
    assert exit_status == 1  # there are warnings
    found = json.loads(text)
    assert found["overview"]["nodes"]["living"] == 2
    assert found["overview"]["at_ms"] == round(1000 * NOW)
    assert [node["node"] for node in found["nodes"]] == ["gw1", "gw2"]
    assert found["router"]["state"] == "failed"


def test_live_until_it_is_interrupted(monkeypatch: pytest.MonkeyPatch) -> None:
    fakes, screen = whole(), io.StringIO()
    monkeypatch.setattr(status, "out", Console(file=screen, force_terminal=True, width=80))
    looks = iter([True, True, True])
    overview_now = fakes.cluster.overview

    def look() -> Overview:
        if next(looks, None) is None:
            raise KeyboardInterrupt
        fakes.states.say(replace(GATEWAY, connections=fakes.states.view.gateways()[0][0].connections + 1000))
        return overview_now()

    monkeypatch.setattr(fakes.cluster, "overview", look)
    status._live(fakes.cluster, 0.01)
    shown_last = screen.getvalue()
    assert "3004 connected of 3004" in shown_last
    assert shown_last.endswith("\x1b[?25h\x1b[?1049l")  # the cursor and the screen are restored


@pytest.mark.integration
def test_unreachable_kafka_is_reported_without_a_traceback() -> None:
    command = [
        sys.executable, "-c",
        "import admin.cluster.states as s; s.START_SECONDS = 3.0; from admin.cli.main import main; main()",
        "status", "--once", "--kafka", "127.0.0.1:1",
    ]  # fmt: skip
    done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 1
    assert "127.0.0.1:1" in done.stderr
    assert "Traceback" not in done.stderr


def test_a_security_warning_is_shown_without_changing_the_exit_status(monkeypatch):
    fakes = whole()
    fakes.states.say(replace(GATEWAY, unauthenticated_listeners=("0.0.0.0:1883",)))
    exit_status, text = run(fakes, monkeypatch, "--once")
    assert exit_status == 0
    assert "0.0.0.0:1883 without authentication" in text


def test_a_draining_node_says_so():
    fakes = whole()
    fakes.states.say(replace(GATEWAY, drain_rate=5.0))
    rows = [line.split()[:2] for line in shown(fakes)]
    assert ["gw1", "draining"] in rows
    assert ["gw2", "running"] in rows


@pytest.mark.parametrize(
    ("providers", "asked", "said"),
    [
        (("basic",), 0, []),
        ((), 0, ["Authentication is off"]),
        (("basic", "anonymous"), 3, ["Anybody can connect", "Persistent sessions are"]),
    ],
)
def test_features_that_are_off_are_named(monkeypatch, providers, asked, said):
    fakes = whole()
    state = replace(GATEWAY, authentication=Authentication(providers), counters={"sessions_not_kept": asked})
    fakes.states.say(state, replace(state, node="gw2"))
    exit_status, text = run(fakes, monkeypatch, "--once")
    assert (exit_status, re.findall(r"^! (\w+ \w+ \w+)", text, re.MULTILINE)) == (0, said)
