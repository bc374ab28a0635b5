"""After a long silence, an edge acknowledges only once a coordinator has shown that its lease lasts."""

from types import SimpleNamespace

import pytest

from edge.gateway.link.lease_doubt import LeaseDoubt
from sluicemq.contracts.link.port import FENCED, Result


@pytest.fixture
def edge(monkeypatch):
    edge = SimpleNamespace(now=0.0, queries=[], results=[])
    monkeypatch.setattr("edge.gateway.link.lease_doubt.time", SimpleNamespace(monotonic=lambda: edge.now))
    link = SimpleNamespace(
        ask=lambda _query, answered: edge.queries.append(answered),
        listen=lambda _kind, listener: setattr(edge, "expire", listener),
    )
    doubt = LeaseDoubt(link, 60)

    def write_after(seconds):
        edge.now += seconds
        doubt.hold(edge.results.append) if doubt.note_write() else edge.results.append(Result())

    edge.write_after = write_after
    return edge


def test_only_an_answer_from_after_the_latest_silence_releases_the_acknowledgements(edge):
    for seconds in 10, 31, 1, 31:
        edge.write_after(seconds)
    first, second = edge.queries
    first(None)
    assert edge.results == [Result()]
    second(None)
    edge.write_after(10)
    assert edge.results == [Result()] * 5


def test_nothing_is_acknowledged_if_the_lease_has_expired(edge):
    edge.write_after(61)
    edge.expire(None)
    assert edge.results == [FENCED]
