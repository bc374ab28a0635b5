"""Merging releases changes neither the order of the events nor who is answered."""

import random

from edge.gateway.connections.session_events import SessionEvents
from sluicemq.contracts.link.port import Result
from sluicemq.contracts.session_event import (
    ExchangesChanged,
    SharesDeclined,
    decode_event,
)
from tests.links import FakeLink


def released(connection, packet_ids):
    return ExchangesChanged(connection, released=packet_ids)


async def test_consecutive_releases_share_a_record():
    link, chance, answered, read = FakeLink(is_remote=True), random.Random(1), [], []
    events = SessionEvents(link)
    kinds = chance.choices([released, SharesDeclined], [9, 1], k=500)
    sent = [kind(chance.choice("aaab"), (number,)) for number, kind in enumerate(kinds, 1)]
    for event in sent:
        events.send(event.connection, event, lambda _, event=event: answered.append(event))
    events.flush()
    for record in link.appended:
        event = decode_event(record.value)
        assert record.key.decode() == record.connection_id == event.connection
        if isinstance(event, ExchangesChanged):
            read += [released(event.connection, (number,)) for number in event.released]
        else:
            read.append(event)
        record.done(Result())
        assert answered == read
    assert read == sent
    assert len(link.appended) < 300
