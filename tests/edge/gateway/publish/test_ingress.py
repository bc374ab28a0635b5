"""When publishes are acknowledged, and how many may wait."""

import pytest
from confluent_kafka import KafkaError

from edge.gateway.publish.budgets import Budgets
from edge.mqtt.properties import Properties
from edge.mqtt.reason_codes import ReasonCode
from sluicemq.contracts.link.port import FENCED, Result
from sluicemq.contracts.session_event import ExchangesChanged
from tests.edge.gateway.publish.harness import Setting


@pytest.fixture
async def setting() -> Setting:
    return Setting()


@pytest.mark.mqtt(v3="4.3.2-2 4.3.3-2", v5="4.3.2-4 4.3.3-8")
async def test_nothing_is_appended_before_the_barrier_nor_confirmed_before_kafka_has_it(
    setting: Setting,
) -> None:
    setting.publish(1)
    assert not setting.kafka.appended
    setting.release()
    assert len(setting.kafka.appended) == 1
    assert not setting.connection.confirmed
    setting.kafka.acknowledge(0)
    assert setting.connection.confirmed == [(1, 0)]
    assert setting.ingress.held_bytes == setting.connection.held_bytes == 0


async def test_acknowledgements_go_out_in_the_order_of_the_publishes(setting: Setting) -> None:
    for packet_id, qos in ((1, 1), (2, 2), (3, 1)):
        setting.publish(packet_id, qos)
    setting.release()
    setting.kafka.acknowledge(2)
    setting.kafka.acknowledge(1)
    assert not setting.connection.confirmed
    setting.kafka.acknowledge(0)
    assert setting.connection.confirmed == [(1, 0), (2, 0), (3, 0)]


async def test_nothing_of_a_fenced_connection_is_appended(
    setting: Setting,
) -> None:
    setting.publish(1, payload=b"1")
    setting.publish(0, qos=0, payload=b"0")
    setting.publish(2, qos=2, payload=b"2")
    setting.connection.is_fenced = True
    setting.release()
    assert (setting.kafka.appended, setting.counters.dropped_publishes) == ([], 1)
    assert setting.ingress.held_bytes == setting.connection.held_bytes == 0


TEXT = Properties(payload_format_indicator=1)


async def test_an_invalid_utf_8_payload_is_rejected_in_order() -> None:
    """Section 3.3.2.3.2: 0x99, behind the acknowledgements of what came before; at QoS 0 it is dropped."""
    setting = Setting(check_payload_format=True)
    setting.publish(1)
    for packet_id, qos in ((2, 1), (3, 2), (0, 0)):
        setting.publish(packet_id, qos, b"\xff", properties=TEXT)
    setting.publish(4, payload="é\0".encode(), properties=TEXT)
    setting.publish(5, payload=b"\xff", properties=Properties(payload_format_indicator=0))
    assert not setting.connection.confirmed
    setting.release()
    for position in range(3):
        setting.kafka.acknowledge(position)
    assert setting.connection.confirmed == [(1, 0), (2, 0x99), (3, 0x99), (4, 0), (5, 0)]
    assert [value for value, _, _ in setting.kafka.appended] == [b"", "é\0".encode(), b"\xff"]
    assert setting.counters.refused_publishes == 3
    setting.publish(6, payload=b"\xff", properties=TEXT)  # with nothing before it, at once
    assert setting.connection.confirmed[-1] == (6, 0x99)
    assert setting.ingress.held_bytes == setting.connection.held_bytes == 0


async def test_the_payload_format_is_not_checked_by_default(setting: Setting) -> None:
    setting.publish(1, payload=b"\xff", properties=TEXT)
    setting.release()
    setting.kafka.acknowledge(0)
    assert setting.connection.confirmed == [(1, 0)]


async def test_a_full_queue_delays_and_keeps_order(setting: Setting) -> None:
    setting.kafka.is_full = True
    for number in (1, 2):
        setting.publish(number, payload=b"%d" % number)
    setting.release()
    setting.publish(3, payload=b"3")
    setting.release()
    assert not setting.kafka.appended
    assert len(setting.kafka.room) == 1
    setting.kafka.is_full = False
    setting.kafka.room[0]()
    assert [value for value, _, _ in setting.kafka.appended] == [b"1", b"2", b"3"]


async def test_a_record_that_kafka_rejects_does_not_block_later_ones(setting: Setting) -> None:
    setting.publish(1)
    setting.publish(2)
    setting.release()
    setting.kafka.acknowledge(0, KafkaError(KafkaError.MSG_SIZE_TOO_LARGE))
    setting.kafka.acknowledge(1)
    assert setting.connection.confirmed == [(1, ReasonCode.QUOTA_EXCEEDED), (2, 0)]
    assert setting.counters.refused_publishes == 1


async def test_pending_routes_are_matched_at_the_barrier_and_come_last(setting: Setting) -> None:
    setting.publish(1, topic="a/b")
    setting.routes.add(0, 7, "a/+", "gw2")  # arrives while the publish waits: the barrier's very purpose
    setting.release()
    assert setting.kafka.appended[0][1] == [
        ("client-id", b"c"),
        ("qos", b"1"),
        ("retain", b"0"),
        ("routes", b'[{"filter":"a/+","kind":"node","node":"gw2"}]'),
    ]


async def test_reading_pauses_while_a_client_exceeds_its_budget() -> None:
    setting = Setting(max_held=16 * 4200)  # a client's share is eight publishes
    for packet_id in range(1, 9):
        setting.publish(packet_id)
    reading = [setting.connection.is_reading]
    setting.publish(9)
    reading.append(setting.connection.is_reading)
    setting.release()
    for position in range(9):
        setting.kafka.acknowledge(position)
    reading.append(setting.connection.is_reading)
    assert reading == [True, False, True]
    assert [packet_id for packet_id, _ in setting.connection.confirmed] == list(range(1, 10))


async def test_qos_0_is_dropped_while_kafka_stalls(monkeypatch: pytest.MonkeyPatch) -> None:
    setting = Setting(max_held=16 * 4096)
    for _ in range(9):
        setting.publish(0, qos=0)
    assert setting.counters.dropped_publishes == 0
    monkeypatch.setattr(Budgets, "_is_stalled", property(lambda _: True))
    setting.publish(0, qos=0)
    setting.publish(1, qos=1)
    assert setting.counters.dropped_publishes == 1
    assert len(setting.waiting) == 10


@pytest.mark.parametrize("qos", [0, 1, 2])
async def test_a_retained_publish_is_routed_only_together_with_its_retained_record(setting, qos):  # I9
    setting.publish(qos and 1, qos=qos, payload=b"x", retain=True)
    setting.release()
    [(prepared, committed)] = setting.fenced
    assert prepared.accepted.at_ms > 0
    assert setting.kafka.appended == setting.connection.confirmed == []
    assert setting.ingress.held_bytes > 0
    committed(Result(None, 3, 42))
    assert setting.connection.confirmed == ([(1, 0)] if qos else [])
    assert setting.ingress.held_bytes == 0


async def test_a_freeze_is_detected_before_the_append(setting):
    setting.publish(1, qos=2)
    setting.watchdog.check = lambda: setattr(setting.connection, "is_fenced", True)
    setting.release()
    assert (setting.kafka.appended, setting.connection.confirmed, setting.ingress.held_bytes) == ([], [], 0)


async def test_nothing_is_acknowledged_from_a_fenced_publish_on():
    setting = Setting(is_remote=True)
    for packet_id in (1, 2, 3):
        setting.publish(packet_id, qos=2)
    for message, result in zip(setting.link.published, (Result(), Result(*FENCED), Result()), strict=True):
        message.settle(result)
    assert setting.connection.confirmed == [(1, 0)]
    assert setting.ingress.held_bytes == setting.counters.refused_publishes == 0


async def test_a_stalled_link_loses_nothing_within_the_budget(monkeypatch):
    monkeypatch.setattr(Budgets, "_is_stalled", True)
    setting = Setting(is_remote=True)
    for number in range(1, 51):
        setting.publish(0, qos=0)
        setting.publish(number)
    assert (len(setting.link.published), setting.connection.is_reading) == (100, True)
    assert not setting.connection.confirmed
    for message in setting.link.published:
        message.settle(Result())
    assert setting.connection.confirmed == [(number, 0) for number in range(1, 51)]


@pytest.mark.parametrize(("result", "released"), [(Result(), [7]), (FENCED, [])])
async def test_pubcomp_waits_until_the_release_is_logged(setting, result, released):
    setting.pipeline.release(setting.connection, 7)
    assert (setting.events, setting.connection.released) == ([ExchangesChanged("handle", released=(7,))], [])
    setting.logged[0](result)
    assert setting.connection.released == released
