"""Decides which clock to believe, so that no single machine does. Pure.

A clock is given as the time of this machine's uptime 0. Two brokers outvote any other clock, because a node may share
its machine with one broker. A single broker can confirm a clock, but never replaces it.

A confirmed clock is then adjusted to the brokers'. Nodes order a client's CONNECTs by their clocks, for which those
must agree more closely than the tolerance (`coordinator.sessions.late_events`).
"""

from collections.abc import Sequence
from statistics import median_low

from sluicemq.kafka_io.broker_clocks import Reading

CLOSE_MS = 1_000
"""A machine's clock this near is preferred to the one in use."""
TOLERANCE_MS = 5_000
"""Clocks that differ by less agree."""


def confirmed_clock(machine_ms: int, used_ms: int, readings: Sequence[Reading], brokers: int) -> int | None:
    """The clock to use from now on; None unless two brokers, or the only one, confirm any.

    Args:
        machine_ms: This machine's clock.
        used_ms: The clock in use, which has not followed the machine's steps.
        readings: At most one for each broker.
        brokers: How many could have answered.
    """
    quorum = 1 if brokers == 1 else 2
    candidates = [
        (machine_ms, CLOSE_MS, quorum),
        (used_ms, TOLERANCE_MS, quorum),
        (machine_ms, TOLERANCE_MS, quorum),
        # The latest first: a slow answer makes a clock look early.
        *(
            (at_ms, TOLERANCE_MS, 2)
            for at_ms in sorted((reading.earliest_ms for reading in readings), reverse=True)
        ),
    ]
    for at_ms, tolerance_ms, votes in candidates:
        if sum(abs(reading.ahead_of(at_ms)) <= tolerance_ms for reading in readings) >= votes:
            return at_ms + _adjustment_ms(at_ms, readings)
    return None


def _adjustment_ms(at_ms: int, readings: Sequence[Reading]) -> int:
    """The median of the brokers' differences. Between two brokers, the clock itself is the third vote."""
    differences = [reading.ahead_of(at_ms) for reading in readings]
    return median_low(differences if len(differences) % 2 else [*differences, 0])
