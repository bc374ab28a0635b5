"""`$SYS` client events: topics, payloads, and when."""

import asyncio
import json
from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from edge.gateway.monitoring.client_details import ClientDetails
from edge.gateway.monitoring.client_events import ClientEvents
from edge.mqtt.events import ConnectionEnded
from edge.mqtt.protocol import ProtocolVersion
from edge.mqtt.reason_codes import ReasonCode
from edge.mqtt.states import State
from sluicemq.contracts.link.port import Result
from sluicemq.formats.topics import matches, validate_topic
from sluicemq.telemetry.counters import Counters

DETAILS = ClientDetails("c1", "ann", "10.0.0.7", 5, 30, True, 60, 1_000)


def test_event_topics_and_payloads() -> None:
    assert DETAILS.topic("gw1", "connected") == "$SYS/brokers/gw1/clients/c1/connected"
    assert json.loads(DETAILS.connected()) == {
        "clientid": "c1", "username": "ann", "ipaddress": "10.0.0.7", "proto_name": "MQTT", "proto_ver": 5,
        "keepalive": 30, "clean_start": True, "expiry_interval": 60, "connack": 0, "connected_at": 1_000, "ts": 1_000,
    }  # fmt: skip
    gone = json.loads(DETAILS.disconnected(ReasonCode.SESSION_TAKEN_OVER, 2_000))
    assert (gone["reason"], gone["connected_at"], gone["disconnected_at"]) == ("takenover", 1_000, 2_000)


@pytest.mark.parametrize(
    ("code", "word"),
    [(None, "tcp_closed"), (0, "normal"), (0x8D, "keep_alive_timeout"), (0x98, "kicked"), (0xFF, "0xff")],
)
def test_reason_codes_map_to_disconnect_reasons(code: int | None, word: str) -> None:
    assert json.loads(DETAILS.disconnected(code, 0))["reason"] == word


@given(st.text(st.characters(exclude_characters="\0", exclude_categories=["Cs"]), min_size=1, max_size=20))
def test_any_client_id_makes_one_level_of_a_topic(client_id: str) -> None:
    topic = replace(DETAILS, client_id=client_id).topic("gw1", "connected")
    validate_topic(topic)
    assert matches("$SYS/brokers/+/clients/+/connected", topic)
    other = replace(DETAILS, client_id=client_id + "/").topic("gw1", "connected")
    assert other != topic


class Client:
    """A fake connection that also serves as its core and its handle."""

    client_id, user_name, host, keep_alive = "c1", "ann", "10.0.0.7", 30
    clean_start, expiry = True, 60
    version, state = ProtocolVersion.V5, State.CONNECTED

    def __init__(self) -> None:
        self.core = self.handle = self


def client_events(published, *, is_enabled=True, counters=None):
    config = SimpleNamespace(node="gw1", sys_client_events=is_enabled)
    link = SimpleNamespace(publish=published.append)
    return ClientEvents(SimpleNamespace(config=config, link=link, counters=counters))


async def test_events_are_dropped_while_too_many_are_unsettled(monkeypatch):
    monkeypatch.setattr("edge.gateway.monitoring.client_events.MAX_UNSETTLED_BYTES", 1)
    published, counters, clients = [], Counters(), [Client(), Client()]
    events = client_events(published, counters=counters)
    for client in clients:
        events.connected(client)
    events.flush()
    assert (len(published), counters.dropped_publishes) == (1, 1)
    published.pop().settle(Result())
    events.ended(clients[0], ConnectionEnded(None, True))
    events.flush()
    assert (len(published), events.connections, events.peak_connections) == (1, 1, 2)


async def test_events_are_not_retained():
    published = []
    events = client_events(published)
    client: Any = Client()
    events.connected(client)
    events.ended(client, ConnectionEnded(None, True))
    events.ended(client, ConnectionEnded(None, True))
    events.flush()
    assert [packet.topic.rsplit("/", 1)[1] for packet in published] == ["connected", "disconnected"]
    assert not any(packet.retain for packet in published)


async def test_simultaneous_events_are_batched_in_order() -> None:
    published = []
    events = client_events(published)
    client: Any = Client()
    for number in range(20):
        client.client_id = f"c{number}"
        events.connected(client)
        events.ended(client, ConnectionEnded(None, True))
        if number == 0:
            await asyncio.sleep(0)
    assert len(published) == 2  # the first need not wait
    async with asyncio.timeout(60):
        while len(published) < 40:
            assert len(published) == 2
            await asyncio.sleep(0)
    told = [tuple(packet.topic.split("/")[-2:]) for packet in published]
    assert told == [(f"c{n}", event) for n in range(20) for event in ("connected", "disconnected")]


async def test_disabled_events_are_not_published() -> None:
    published = []
    events = client_events(published, is_enabled=False)
    client: Any = Client()
    events.connected(client)
    events.ended(client, ConnectionEnded(0, False))
    assert published == []


async def test_a_client_that_leaves_before_connack_causes_no_events() -> None:
    published = []
    events = client_events(published)
    client: Any = Client()
    client.state = State.CLOSED
    events.connected(client)
    events.ended(client, ConnectionEnded(None, False))
    client.state, client.client_id = State.CONNECTED, "x" * 65_535  # no topic can hold it
    events.connected(client)
    assert published == []
