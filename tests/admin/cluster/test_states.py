"""Running, unresponsive and stopped components."""

from dataclasses import replace
from unittest.mock import Mock

from confluent_kafka import Message

from admin.api.metrics import EdgeLinks
from admin.cluster import states
from admin.cluster.overview import overview
from admin.cluster.states import ALIVE, STOPPED, UNRESPONSIVE, StateView
from sluicemq.contracts import state_record
from sluicemq.contracts.session_census import Census
from sluicemq.contracts.state_record import Authentication, Latency, RouterSeen, unresponsive_after
from sluicemq.kafka_io.batches import Batch
from tests.admin.cluster.fakes import COORDINATOR, EDGE, GATEWAY, NOW, ROUTER, FakeParts
from tests.sluicemq.clock import Clock


def lives(view: StateView) -> dict[str, str]:
    return {state.node: seen.liveness for state, seen in view.gateways()}


def test_new_records_are_aged_from_arrival() -> None:
    clock = Clock()
    view = StateView(clock, clock)
    wrong = replace(GATEWAY, at_ms=1)  # a clock that is decades behind
    view.take(*state_record.encode(wrong), is_new=True)
    assert lives(view) == {"gw1": ALIVE}
    clock.now += unresponsive_after(GATEWAY) + 0.1
    assert lives(view) == {"gw1": UNRESPONSIVE}
    view.take(*state_record.encode(replace(wrong, is_stopped=True)), is_new=True)
    assert lives(view) == {"gw1": STOPPED}


def test_initial_records_are_aged_by_timestamp() -> None:
    clock = Clock()
    view = StateView(clock, clock)
    view.take(*state_record.encode(replace(GATEWAY, at_ms=round(1000 * NOW) - 60_000)), is_new=False)
    view.take(
        *state_record.encode(replace(GATEWAY, node="gw2", at_ms=round(1000 * NOW) + 60_000)), is_new=False
    )
    assert lives(view) == {"gw1": UNRESPONSIVE, "gw2": ALIVE}


def test_malformed_records_and_tombstones() -> None:
    view = StateView()
    view.take(b"gateway/gw1", b"no JSON", is_new=True)
    assert not view.gateways()
    view.take(*state_record.encode(GATEWAY), is_new=True)
    view.take(*state_record.encode(ROUTER), is_new=True)
    assert view.router() is not None
    view.take(b"gateway/gw1", None, is_new=True)
    view.take(b"router/router", None, is_new=True)
    assert (view.gateways(), view.router()) == ([], None)


def test_the_overview_sums_running_nodes() -> None:
    fakes = FakeParts()
    fakes.states.say(fakes.other("gw3"))
    fakes.states.clock.now += 100
    fakes.states.say(GATEWAY, fakes.other("gw2", connections=5), fakes.other("gw4", is_stopped=True), ROUTER)
    found = overview(fakes.states.view, Census(9, 2))
    assert (found.messages.in_per_s, found.messages.out_per_s, found.messages.dropped_per_s) == (
        20.0,
        40.0,
        1.0,
    )
    assert (found.sessions.connected, found.sessions.total, found.sessions.applications) == (7, 9, 2)
    assert (found.nodes.living, found.nodes.silent, found.nodes.stopped) == (2, ["gw3"], ["gw4"])
    assert (found.router.state, found.router.generation, found.router.backlog) == ("running", 4, 5)
    assert (found.router.latency_p50_ms, found.router.latency_p99_ms) == (2.0, 3.0)
    assert found.warnings == [
        "Gateway gw3 has not reported for 100 s: check that it runs, or remove it from the node list."
    ]


def test_warnings() -> None:
    fakes = FakeParts()
    assert overview(fakes.states.view, None).warnings == ["No gateway is running."]
    fakes.states.say(replace(ROUTER, state="failed", last_failure="it broke"))
    assert overview(fakes.states.view, None).warnings[1] == "The router has failed: it broke."
    fakes.states.say(replace(ROUTER, quarantine=("tbmq.x",)))
    fakes.states.clock.now += 60
    fakes.states.say(
        replace(
            GATEWAY,
            router=RouterSeen(outstanding_probes=11),
            authentication=Authentication(("basic",), "database", "it cannot be"),
        )
    )
    found = overview(fakes.states.view, None, "Kafka does not answer")
    assert found.router.state == "silent"
    assert found.router.backlog is None
    assert found.warnings == [
        "Kafka does not answer.",
        "The router does not answer gw1: messages wait in Kafka.",
        "The router has not reported for 60 s: check that it runs.",
        "Gateway gw1 keeps its previous authentication providers: it cannot be.",
        "The router skips missing or unavailable topics: tbmq.x.",
    ]
    assert [(group.cause, len(group.warnings)) for group in found.warning_groups] == [
        ("Kafka is unavailable", 1),
        ("Messages are not delivered", 1),
        ("Components are down", 1),
        ("Checks fail", 2),
    ]


def test_a_running_gateway_without_authentication_is_a_security_warning() -> None:
    view = StateView()
    exposed = replace(GATEWAY, unauthenticated_listeners=("0.0.0.0:1883",))
    view.take(*state_record.encode(exposed), is_new=True)
    view.take(*state_record.encode(replace(exposed, node="gw2", is_stopped=True)), is_new=True)
    found = overview(view, None)
    [warning] = found.security_warnings
    assert "gw1 accepts clients on 0.0.0.0:1883 without authentication" in warning
    assert not found.warnings


def test_a_cluster_needs_both_roles():
    states = FakeParts().states

    def warnings():
        return [text.partition(":")[0] for text in overview(states.view, None).warnings]

    unserved = ["No coordinator is running, so 1 edge cannot accept clients or forward messages"]
    states.say(COORDINATOR)
    assert warnings() == ["No gateway is running."]
    states.say(EDGE)
    assert warnings() == []
    states.say(replace(COORDINATOR, is_stopped=True))
    assert warnings() == unserved
    states.clock.now += 60
    assert warnings() == unserved
    states.say(GATEWAY)
    assert warnings() == ["Edge edge1 has not reported for 60 s"]


def test_only_an_edge_needs_an_uplink():
    fakes = FakeParts()
    fakes.states.say(GATEWAY, EDGE, COORDINATOR)
    cluster = fakes.cluster
    assert cluster.topics.names(cluster.node_roles, "uplink") == ["tbmq.msg.uplink.edge1"]
    assert {cluster.topics.role(topic.name) for topic in cluster.names.of_edge("edge1")} == {"node"}


def test_a_slow_kafka_is_one_warning_with_the_round_trip_and_the_nodes():
    fakes = FakeParts()
    states = fakes.states
    states.say(replace(GATEWAY, kafka_round_trip_ms=499.0), COORDINATOR)
    assert overview(states.view, None).warnings == []
    states.say(replace(EDGE, kafka_round_trip_ms=700.0))
    assert overview(states.view, None).warnings == [
        "Kafka is slow: a round trip takes 0.7 s from edge1. Check the link to Kafka."
    ]
    states.say(replace(GATEWAY, kafka_round_trip_ms=2_100.0))
    states.say(fakes.other("gone", kafka_round_trip_ms=9_000.0, is_stopped=True))
    assert overview(states.view, None).warnings == [
        "Kafka is slow: a round trip takes up to 2.1 s from edge1, gw1. Check the brokers' load and the network."
    ]
    states.say(*(fakes.other(f"gw{number}", kafka_round_trip_ms=1_000.0) for number in range(1, 9)))
    assert "from edge1, gw1, gw2, gw3, gw4 and 4 more." in overview(states.view, None).warnings[0]


def test_a_report_may_be_later_while_kafka_is_slow():
    states = FakeParts().states
    states.say(GATEWAY, replace(EDGE, interval_s=GATEWAY.interval_s, kafka_round_trip_ms=2_100.0))
    states.clock.now += unresponsive_after(GATEWAY) + 10
    assert lives(states.view) == {"edge1": ALIVE, "gw1": UNRESPONSIVE}


def test_a_router_that_stays_behind_is_told_of_its_partitions() -> None:
    def warnings(backlog: int, median_ms: float) -> list[str]:
        fakes = FakeParts()
        seen = replace(
            GATEWAY.router, backlog=backlog, latency_ms=Latency(9e3, median_ms, 9e3, 4), routed=(5,)
        )
        fakes.states.say(replace(GATEWAY, router=seen), ROUTER)
        return overview(fakes.states.view, None).warnings

    assert warnings(200_000, 3) == warnings(10, 5_000) == []
    [warning] = warnings(200_000, 5_000)
    assert "200,000 records behind, and can use only 1 core" in warning


def test_an_edges_link_is_down_when_it_falls_silent() -> None:
    states = FakeParts().states
    states.say(GATEWAY, EDGE, replace(EDGE, node="stopped", is_stopped=True))
    states.clock.now += 600
    states.say(replace(EDGE, node="edge2", at_ms=round(1000 * states.clock.now)))
    [family] = EdgeLinks(states.view).collect()
    assert {sample.labels["edge"]: sample.value for sample in family.samples} == {"edge1": 0, "edge2": 1}


def test_the_load_ends_although_many_nodes_write_without_a_pause(monkeypatch):
    """Librdkafka reports a partition's end only after a fetch that finds nothing."""
    monkeypatch.setattr(states, "LogReader", reader := Mock())
    monkeypatch.setattr(states, "Offsets", lambda *_, **__: Mock(ends=lambda *_: {0: 3}))
    loading = states.StateReader("unused", "states")
    _, _, take = reader.call_args.args
    caught_up = []
    for offset in range(4):
        take(Batch([Message(topic="states", partition=0, offset=offset, key=b"k")]))
        caught_up.append(loading.is_caught_up)
    assert caught_up == [False, False, True, True]
