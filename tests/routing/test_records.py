"""How records are written."""

from __future__ import annotations

from routing.records import sink_options


def test_the_producer_never_expires_records() -> None:
    """After an expired record the producer sends the next, and consumers would drop the rewrite as a duplicate (I4)."""
    assert sink_options("kafka:9092")["kafka.delivery.timeout.ms"] == "2147483647"


def test_no_record_overtakes_another() -> None:
    """Retried batches keep their order only if no later one is in flight (I4)."""
    assert sink_options("kafka:9092")["kafka.max.in.flight.requests.per.connection"] == "1"
