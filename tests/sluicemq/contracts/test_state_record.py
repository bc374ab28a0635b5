"""State records: golden bytes, malformed records and the unresponsiveness timeout."""

import json
from dataclasses import replace

import pytest

from sluicemq.contracts import state_record
from sluicemq.contracts.state_record import (
    Authentication,
    FailingCheck,
    GatewayState,
    Latency,
    Rates,
    RouterSeen,
    RouterState,
    SinkState,
    percentile,
    unresponsive_after,
)
from sluicemq.formats.errors import RecordError

GATEWAY = GatewayState(
    "gw1", 1_700_000_000_000, 5.0, "b1", 1_690_000_000_000, "0.1", False, {"tcp": "127.0.0.1:1883"}, 2, 3,
    Rates(1.5, 2.5, 0.0), 1024, 12.5, RouterSeen(4, (7, 9), Latency(1.0, 2.0, 3.0, 4), 0, 5, (6,)),
    Authentication(("basic",), "database", None), {"": "round_robin"}, {"publishes": 5},
)  # fmt: skip
ROUTER = RouterState(
    1_700_000_000_000, 5.0, "b2", 1_690_000_000_000, "running", "0.1", "realtime", 60.0, 3, 1_695_000_000_000, 2, 1,
    1200, 0, None, ("tbmq.x",), ("tbmq.x",), 4, (10, 11),
)  # fmt: skip
FAILING = (FailingCheck("query", "no pandas", 7),)
SINK = SinkState("archive", 9, 5.0, 1, "failed", "0.1", 2, FAILING)


def test_golden_bytes() -> None:
    assert state_record.encode(SINK) == (
        b"sink/archive",
        b'{"name":"archive","at_ms":9,"interval_s":5.0,"started_at_ms":1,"state":"failed","version":"0.1",'
        b'"restarts":2,"failing":[{"name":"query","reason":"no pandas","since_ms":7}],"store_id":null,'
        b'"dropped":{},"dropped_per_s":0.0,"last_failure":null,"failures_in_a_row":0,"most_dropped":[],'
        b'"queue_limit":null}',
    )
    key, value = state_record.encode(GATEWAY)
    assert key == b"gateway/gw1"
    assert value == (
        b'{"node":"gw1","at_ms":1700000000000,"interval_s":5.0,"boot":"b1","started_at_ms":1690000000000,'
        b'"version":"0.1","is_stopped":false,"listeners":{"tcp":"127.0.0.1:1883"},"connections":2,"subscriptions":3,'
        b'"messages":{"in_per_s":1.5,"out_per_s":2.5,"dropped_per_s":0.0},"memory_bytes":1024,"cpu_percent":12.5,'
        b'"router":{"generation":4,"table_version":[7,9],"latency_ms":{"last":1.0,"p50":2.0,"p99":3.0,"probes":4},'
        b'"outstanding_probes":0,"backlog":5,"routed":[6]},"authentication":{"providers":["basic"],"source":"database","error":null},'
        b'"share_strategies":{"":"round_robin"},"counters":{"publishes":5},"failing":[],'
        b'"unauthenticated_listeners":[],'
        b'"role":"combined","coordinator":null,"peak_connections":0,"spool":null,"kafka_round_trip_ms":0.0,'
        b'"settings":null,"store_id":null,"sessions":null,"drain_rate":null,"quotas":[],"admission":null,'
        b'"most_dropped":[]}'
    )
    key, value = state_record.encode(ROUTER)
    assert key == b"router/router"
    assert value == (
        b'{"at_ms":1700000000000,"interval_s":5.0,"boot":"b2","started_at_ms":1690000000000,"state":"running",'
        b'"version":"0.1","trigger":"realtime","rollover_seconds":60.0,"generation":3,'
        b'"generation_started_at_ms":1695000000000,"rollovers":2,"postponed_rollovers":1,"last_rollover_ms":1200,'
        b'"restarts":0,"last_failure":null,"quarantine":["tbmq.x"],"missing":["tbmq.x"],"shapes":4,"routed":[10,11],'
        b'"failing":[],"router_id":"router","has_stable_id":false,"is_active":true,"takeovers":0,"paused_downlinks":[],'
        b'"dropped":{},"dropped_per_s":0.0,"failures_in_a_row":0,"disk":null,"hooks":null}'
    )


@pytest.mark.parametrize("state", [replace(state, failing=FAILING) for state in (GATEWAY, ROUTER, SINK)])
def test_state_records_round_trip(state: GatewayState | RouterState) -> None:
    assert state_record.decode(*state_record.encode(state)) == state


def test_unknown_fields_are_ignored_and_missing_fields_get_defaults() -> None:
    needed = {"node": "gw1", "at_ms": 1, "interval_s": 5, "boot": "b", "started_at_ms": 1, "news": [1]}
    assert state_record.decode(b"gateway/gw1", json.dumps(needed).encode()) == GatewayState(
        "gw1", 1, 5.0, "b", 1
    )


@pytest.mark.parametrize(
    ("key", "value"),
    [
        (None, b"{}"),
        (b"\xff", b"{}"),
        (b"gateway/", b"{}"),
        (b"gateway/a b", b"{}"),
        (b"gw1", b"{}"),
        (b"gateway/gw2", state_record.encode(GATEWAY)[1]),
        (b"sink/other", state_record.encode(SINK)[1]),
        (b"router/router", None),
        (b"router/router", b""),
        (b"router/router", b"[]"),
        (b"router/router", b"[" * 100_000),
        (b"router/router", b"{}"),
        *(
            (b"router/router", json.dumps(json.loads(state_record.encode(ROUTER)[1]) | {name: wrong}).encode())
            for name, wrong in {
                "at_ms": True, "interval_s": float("nan"), "state": None, "quarantine": "x", "missing": [1],
                "routed": [1 << 70], "last_failure": 3, "rollover_seconds": "60",
            }.items()
        ),
        *(
            (b"gateway/gw1", json.dumps(json.loads(state_record.encode(GATEWAY)[1]) | {name: wrong}).encode())
            for name, wrong in {"messages": [], "listeners": {"a": 1}, "router": {"latency_ms": {"last": 1}}}.items()
        ),
    ],
)  # fmt: skip
def test_malformed_records_are_rejected(key: bytes | None, value: bytes | None) -> None:
    with pytest.raises(RecordError):
        state_record.decode(key, value)


def test_a_node_is_unresponsive_after_missed_intervals() -> None:
    assert unresponsive_after(GATEWAY) == 18.0
    assert unresponsive_after(replace(ROUTER, interval_s=60.0)) == 183.0


def test_percentiles() -> None:
    hundred = tuple(float(number) for number in range(1, 101))
    assert (percentile(hundred, 0.5), percentile(hundred, 0.99), percentile((3.0,), 0.99)) == (
        50.0,
        99.0,
        3.0,
    )


EDGE = GatewayState("edge1", 1, 5.0, "boot", 1, role="edge")


@pytest.mark.parametrize(
    "state",
    [
        replace(EDGE, node="edge2"),
        replace(EDGE, role="combined"),
        replace(EDGE, router=RouterSeen(routed=(1 << 40,))),
        replace(EDGE, share_strategies={"": "sticky"}),
        RouterState(1, 5.0, "boot", 1, "running"),
    ],
)
def test_an_edge_reports_only_its_own_state(state):
    state_record.validate_edge_state("edge1", *state_record.encode(EDGE))
    with pytest.raises(RecordError, match="edge edge1 reported"):
        state_record.validate_edge_state("edge1", *state_record.encode(state))
