"""The output for clients that pause is kept in order, within a bound for the whole node (I10)."""

import pytest

from edge.gateway.connections import drop_log
from edge.gateway.connections.unsent import UnsentBudget
from edge.mqtt.message import OutgoingMessage
from edge.mqtt.packets import PingReq, PingResp
from edge.mqtt.reason_codes import ReasonCode
from sluicemq.telemetry.counters import Counters
from tests.edge.gateway.connections.sockets import Socket

PICTURE = b"0" * 400_000
"""Its bytes look like the start of a QoS 0 PUBLISH."""


def deliver(client, count=1, qos=0, topic="picture", payload=PICTURE):
    """As the fan-out does; returns how many were accepted."""
    connection, message = client.connection, OutgoingMessage(topic, payload)
    for number in range(count):
        if connection.is_slow and not qos:
            return number
        connection.core.deliver(message, qos)
        connection.flush()
    return count


async def test_a_client_that_pauses_gets_everything_in_order():
    client = Socket()
    for number in range(60):
        assert deliver(client, qos=number % 3, topic=str(number))
    client.send(PingReq())
    *messages, last = client.read()
    assert [(message.topic, message.payload) for message in messages] == [
        (str(number), PICTURE) for number in range(60)
    ]
    assert last == PingResp()


@pytest.mark.parametrize(("limit", "kept"), [(65_536, 1), (1 << 20, 3), (4 << 20, 11)])
async def test_the_limit_per_client_drops_qos_0_until_it_has_read(limit, kept):
    client = Socket(unsent=limit)
    for _ in range(2):
        assert deliver(client, 100) == len(client.read()) == kept


@pytest.mark.parametrize("stuck_count", [1, 3, 100])
async def test_stuck_clients_leave_the_budget_to_one_that_pauses(stuck_count):
    counters = Counters()
    budget = UnsentBudget(8 << 20, counters)
    stuck = [Socket(f"stuck{number}", budget=budget) for number in range(stuck_count)]
    accepted = sum(deliver(client, 20) for client in stuck)
    pausing = Socket(budget=budget)
    for _ in range(16):
        assert deliver(pausing)
        accepted += sum(map(deliver, stuck))
    assert len(pausing.read()) == 16
    received = sum(len(client.read()) for client in stuck)
    assert (received - stuck_count) * len(PICTURE) <= 8 << 20  # each socket took one
    assert counters.dropped_slow == accepted - received > 0
    assert all(deliver(client) and client.read() for client in stuck)


async def test_only_qos_0_that_defines_no_alias_is_dropped():
    client = Socket(budget=UnsentBudget(1 << 20, Counters()), topic_alias_maximum=5)
    deliver(client, 2, topic="first")
    deliver(client, qos=1, topic="first")
    client.send(PingReq())
    assert deliver(client, 100, topic="second") < 100
    first, reliable, pong, second = client.read()
    assert (first.topic, reliable.qos, reliable.payload, pong) == ("first", 1, PICTURE, PingResp())
    assert (second.topic, second.properties.topic_alias) == ("second", 2)


async def test_a_burst_counts_towards_the_budget():
    client = Socket(budget=UnsentBudget(1 << 20, Counters()))
    for _ in range(50):
        client.connection.core.deliver(OutgoingMessage("t", PICTURE), 0)
    assert len(client.read()) == 1


@pytest.mark.parametrize("is_lost", [True, False])
async def test_a_closed_connection_frees_its_share(is_lost):
    counters = Counters()
    budget = UnsentBudget(4 << 20, counters)
    staying, leaving = Socket(budget=budget), Socket(budget=budget)
    deliver(staying, 2)
    deliver(leaving, 9)
    if is_lost:
        leaving.connection.connection_lost(None)
    else:
        leaving.connection.disconnect(ReasonCode.SERVER_SHUTTING_DOWN)
        assert leaving.read()[-1].reason_code == ReasonCode.SERVER_SHUTTING_DOWN
    deliver(staying, 8)
    assert (len(staying.read()), counters.dropped_slow) == (10, 0)


def test_drops_are_logged_at_a_limited_rate(caplog, monkeypatch):
    log = drop_log.DropLog("it is slow")
    with monkeypatch.context() as patch:
        for second in range(25):
            patch.setattr(drop_log.time, "monotonic", lambda second=second: second)
            log.dropped("camera", 2)
    assert [record.args[:2] for record in caplog.records] == [(2, "camera"), (20, "camera"), (20, "camera")]
