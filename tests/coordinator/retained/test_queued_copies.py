"""Copies for a persistent session."""

import pytest

from coordinator.retained import queued_copies
from sluicemq.contracts.link.retained import CancelRetainedRead, ReadRetained, RetainedFilter
from sluicemq.contracts.publish_record import MessageProperties
from sluicemq.contracts.retained_record import COPIES
from sluicemq.contracts.routed_record import decode_route
from tests.coordinator.retained.fakes import FakeCoordinator, settle
from tests.links import FakeLink

COUNT = 600


class Setting(FakeCoordinator):
    def __init__(self):
        super().__init__()
        self.link, self.pages = FakeLink(self.services), []
        for number in range(COUNT):
            self.retain(f"t/{number}", number)

    def read(self, **options):
        query = ReadRetained(0, "c", (RetainedFilter(0, "t/+", 1),), is_persistent=True, **options)
        self.link.ask(query, self.pages.append)
        self.barrier.open()

    async def acknowledge(self):
        await settle()
        self.appender.acknowledge()
        await settle()


@pytest.fixture
async def here():
    return Setting()


@pytest.mark.parametrize(("is_application", "log"), [(False, "tbmq.msg.persisted"), (True, "tbmq.msg.app.c")])
async def test_only_qos_0_copies_are_in_the_page(here, is_application, log):
    here.retain("t/unreliable", 9_000, qos=0)
    here.read(is_application=is_application)
    await settle()
    assert here.pages == []
    await here.acknowledge()
    assert [copy.topic for copy in here.pages[0].copies] == ["t/unreliable"]
    assert sorted(map(int, here.appender.values)) == list(range(COUNT))
    assert {(topic, decode_route(headers).partition) for topic, _, headers in here.appender.appended} == {
        (log, COPIES)
    }


async def test_copies_in_flight_are_bounded(here, monkeypatch):
    monkeypatch.setattr(queued_copies, "_CLIENT_BYTES", 100_000)
    here.read()
    while not here.pages:
        await settle()
        assert 0 < len(here.appender.durable) <= 100
        await here.acknowledge()
    assert len(here.appender.appended) == COUNT


async def test_all_clients_share_a_bound_that_a_small_copy_passes(here, monkeypatch):
    monkeypatch.setattr(queued_copies, "copy_bytes", lambda copy: 1 << 20 if copy.topic == "t/0" else 0)
    for number in range(65):
        filters = (RetainedFilter(0, "t/0" if number < 64 else "t/1", 1),)
        here.link.ask(ReadRetained(number, f"c{number}", filters, is_persistent=True), here.pages.append)
    here.barrier.open()
    await settle()
    assert list(map(int, here.appender.values)) == [0] * 8 + [1]
    for _ in range(8):
        await here.acknowledge()
    assert (len(here.pages), len(here.appender.appended)) == (65, 65)


async def test_a_full_producer_is_awaited(here):
    here.appender.room = 7
    here.read()
    await settle()
    here.appender.room = COUNT
    [resume] = here.appender.waiting
    resume()
    await here.acknowledge()
    assert (len(here.pages), len(here.appender.appended)) == (1, COUNT)


@pytest.mark.parametrize("is_edge_gone", [False, True])
async def test_an_abandoned_read_queues_no_more(here, is_edge_gone):
    here.read()
    if is_edge_gone:
        here.services.close(here.link.node)
    else:
        here.link.send(CancelRetainedRead(0))
    await here.acknowledge()
    assert len(here.pages) == (0 if is_edge_gone else 1)
    assert len(here.appender.appended) == queued_copies._BATCH
    assert not here.service._sources.queued._queues


async def test_an_expired_message_is_not_queued(here):
    here.retain("t/0", 9_000, properties=MessageProperties(message_expiry=1, published_at_ms=1_000))
    here.read()
    await settle()
    assert b"9000" not in here.appender.values


async def test_a_restart_queues_nothing(here):
    here.read(restart_at=(COUNT,))
    await settle()
    assert (len(here.pages), here.appender.appended) == (1, [])
