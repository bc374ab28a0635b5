"""Faults of the product that seeds find and that are not fixed yet. Delete each together with its fix.

A violation that one of them explains does not stop a search, and is an expected failure in the tests.
"""

from collections.abc import Callable
from dataclasses import dataclass

from tests.chaos.verdict import Guarantee
from tests.simulation.report import message_in


@dataclass(frozen=True)
class KnownFault:
    description: str
    seeds: tuple[int, ...]
    """Some that find it. Any change to the product can change their histories, so several are better."""
    explains: Callable
    """Takes the scenario, the run and a violation."""


def _is_qos_0_held_up_by_its_node(_scenario, run, violation):
    if violation.guarantee != Guarantee.ORDER or (name := message_in(violation.text)) is None:
        return False
    message = _published(run, name)
    failures = (failure for failure in run.history.failures if failure.component in message.sent_through)
    is_held_up = any(failure.began_at - 1 < message.sent_at < failure.ended_at for failure in failures)
    return message.qos == 0 and is_held_up


def _published(run, name):
    topic, _, number = name.partition("#")
    return run.history.published[topic][int(number)]


KNOWN_FAULTS = {
    "late-qos-0": KnownFault(
        "A node that regains Kafka writes a closed connection's QoS 0 publishes behind the client's newer ones.",
        (),  # It is rare. Seed 70321 finds it at commit aed6c4c1.
        _is_qos_0_held_up_by_its_node,
    ),
}


def known_fault_of(scenario, run, violation):
    """The name of the first one that explains a violation, or None."""
    return next(
        (name for name, fault in KNOWN_FAULTS.items() if fault.explains(scenario, run, violation)), None
    )
