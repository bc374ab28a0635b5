"""Merging releases changes neither the order of the events nor who is answered."""

import random

import pytest

from edge.gateway.connections.session_events import SessionEvents
from sluicemq.contracts.link.port import Result
from sluicemq.contracts.session_event import (
    ExchangeConfirmed,
    ExchangeReleased,
    ExchangesChanged,
    decode_event,
)
from tests.links import FakeLink


@pytest.mark.parametrize("allows_format_2", [False, True])
async def test_consecutive_releases_share_a_record_only_in_format_2(allows_format_2):
    link, chance, answered, read = FakeLink(), random.Random(1), [], []
    link.allows_format_2 = allows_format_2
    events = SessionEvents(link)
    kinds = chance.choices([ExchangeReleased, ExchangeConfirmed], [9, 1], k=500)
    sent = [kind(chance.choice("aaab"), number) for number, kind in enumerate(kinds, 1)]
    for event in sent:
        events.send(event.connection, event, lambda _, event=event: answered.append(event))
    events.flush()
    for record in link.appended:
        event = decode_event(record.value)
        assert record.key.decode() == record.connection_id == event.connection
        if allows_format_2 and isinstance(event, ExchangesChanged):
            read += [ExchangeReleased(event.connection, number) for number in event.released]
        else:
            read.append(event)
        record.done(Result())
        assert answered == read
    assert read == sent
    assert (len(link.appended) < 300) == allows_format_2
