"""When a DEVICE's acknowledgements are written."""

import asyncio
import json

import pytest

from edge.gateway.delivery.devices import acknowledgements
from edge.gateway.delivery.devices.acknowledgements import Acknowledgements
from sluicemq.contracts.link.port import Result
from tests.edge.gateway.delivery.devices.client import FakeConnection


class RecordingLink:
    def __init__(self):
        self.records = asyncio.Queue()

    def append(self, _log, key, value, _headers, done, **_):
        self.records.put_nowait((key, json.loads(value)))
        done(Result())

    async def next(self):
        return await asyncio.wait_for(self.records.get(), 10)


@pytest.fixture
def long_linger(monkeypatch):
    monkeypatch.setattr(acknowledgements, "UNHURRIED", 3_600)


async def test_pubacks_are_written_after_the_linger():
    link, connection = RecordingLink(), FakeConnection()
    log = Acknowledgements(link)
    for offsets in ([1, 2, 3], [4, 5]):
        for offset in offsets:
            log.acked(connection, offset)
            await asyncio.sleep(0)
        records = [await link.next()]
        while records[-1][1][-1] != offsets[-1]:  # a stalled test process may split them
            records.append(await link.next())
        assert [offset for _, some in records for offset in some] == offsets


@pytest.mark.usefixtures("long_linger")
async def test_the_end_of_a_connection_does_not_wait_for_the_linger():
    link, connection, settled = RecordingLink(), FakeConnection(), asyncio.Event()
    log = Acknowledgements(link)
    for offset in (1, 2):
        log.acked(connection, offset)
        await asyncio.sleep(0)
    log.when_settled("c", settled.set)
    assert await link.next() == (b"c", [1, 2])
    assert settled.is_set()


@pytest.mark.usefixtures("long_linger")
async def test_a_pubrec_is_written_at_once_and_a_pubcomp_when_its_packet_id_is_needed():
    link, released, freed = RecordingLink(), asyncio.Event(), asyncio.Event()
    log = Acknowledgements(link)
    log.acked(FakeConnection(), 6, freed.set)
    log.received(FakeConnection(), 7, released.set)
    assert await link.next() == (b"c", [7])
    assert (released.is_set(), freed.is_set()) == (True, False)
    log.hurry()
    assert await link.next() == (b"c", [6])
    assert freed.is_set()


@pytest.mark.usefixtures("long_linger")
async def test_a_busy_client_does_not_wait_for_the_linger():
    link, connection = RecordingLink(), FakeConnection()
    log = Acknowledgements(link)
    for offset in range(8):
        log.acked(connection, offset)
    assert await link.next() == (b"c", list(range(8)))
