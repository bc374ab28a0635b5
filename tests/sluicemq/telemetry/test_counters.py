"""Totals derived from a node's counters."""

from sluicemq.telemetry.counters import Counters, dropped


def test_rejected_publishes_count_as_dropped():
    counters = Counters(publishes=9, forbidden_publishes=1, unauthorized_publishes=2, delayed_refused=4)
    assert dropped(counters.as_dict()) == 7
