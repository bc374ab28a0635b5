"""Faults of the product that seeds find and that are not fixed yet. Delete each together with its fix.

A violation that one of them explains does not stop a search, and is an expected failure in the tests.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass

from bench.chaos.verdict import Guarantee
from tests.simulation.report import message_in


@dataclass(frozen=True)
class KnownFault:
    description: str
    seeds: tuple[int, ...]
    """Some that find it. Any change to the product can change their histories, so several are better."""
    explains: Callable
    """Takes the scenario, the run and a violation."""


def _follows_a_value_that_was_only_routed(_scenario, run, violation):
    newer = re.search(r"^the value .+ follows (\S+#\d+) for ", violation.text)
    if newer is None:
        return False
    message = _published(run, newer[1])
    failures = (failure for failure in run.history.failures if failure.component == message.sent_through[0])
    is_interrupted = any(
        message.sent_at <= failure.began_at < message.acknowledged_at for failure in failures
    )
    return is_interrupted and len(message.sent_through) > 1


def _is_qos_0_held_up_by_its_node(_scenario, run, violation):
    if violation.guarantee != Guarantee.ORDER or (name := message_in(violation.text)) is None:
        return False
    message = _published(run, name)
    failures = (failure for failure in run.history.failures if failure.component in message.sent_through)
    is_held_up = any(failure.began_at - 1 < message.sent_at < failure.ended_at for failure in failures)
    return message.qos == 0 and is_held_up


def _follows_a_late_clean_start(_scenario, run, violation):
    def is_wiped(session):
        """A Clean Start was taken over (0x8e), and the client had given up an earlier one."""
        attempts = [connection for connection in session.connections if connection.has_clean_start]
        return any("0x8e" in attempt.end for attempt in attempts[1:])

    for session in filter(is_wiped, run.history.sessions):
        names = (session.client, *(change.filter for change in session.changes))
        if any(f" for {name}" in violation.text for name in names):
            return True
        if violation.text.startswith(f"{session.client}/") and "ended (clean_start" in violation.text:
            return True
    return False


def _published(run, name):
    topic, _, number = name.partition("#")
    return run.history.published[topic][int(number)]


KNOWN_FAULTS = {
    "routed-not-retained": KnownFault(
        "A gateway dies between routing a value and retaining it, so its receivers get the older one on subscribing.",
        (10173,),
        _follows_a_value_that_was_only_routed,
    ),
    "late-qos-0": KnownFault(
        "A node that regains Kafka writes a closed connection's QoS 0 publishes behind the client's newer ones.",
        (176,),
        _is_qos_0_held_up_by_its_node,
    ),
    "late-clean-start": KnownFault(
        "An abandoned CONNECT with Clean Start reaches the owner late, and discards the session of the next one.",
        (102, 1128),
        _follows_a_late_clean_start,
    ),
}


def known_fault_of(scenario, run, violation):
    """The name of the first one that explains a violation, or None."""
    return next(
        (name for name, fault in KNOWN_FAULTS.items() if fault.explains(scenario, run, violation)), None
    )
