"""Faults of the product that seeds find and that are not fixed yet. Delete each together with its fix.

A violation that one of them explains does not stop a search, and is an expected failure in the tests.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass

from tests.chaos.verdict import Guarantee
from tests.chaos.verdict.bystanders import BOUND


@dataclass(frozen=True)
class KnownFault:
    description: str
    seeds: tuple[int, ...]
    """Some that find it. Any change to the product can change their histories, so several are better."""
    explains: Callable
    """Takes the scenario, the run and a violation."""


def _waits_for_a_fenced_router(_scenario, run, violation):
    wait = re.search(r"for its message, from ([\d.]+) s", violation.text)
    if violation.guarantee != Guarantee.BYSTANDERS or wait is None or "in vain" in violation.text:
        return False
    fences = (at for at, text in run.events if "matches too many new subscriptions" in text)
    return any(abs(at - float(wait[1])) < BOUND for at in fences)


KNOWN_FAULTS = {
    "fence-restarts-router": KnownFault(
        "A message whose routes do not fit into a header restarts the router's query, and every client waits for "
        "that. A filter's budget does not hold back sessions that move, nor the sum of several filters or of a batch. "
        "With `full_headers`, it holds back nobody in time.",
        (),  # It is rare. Seed 128 finds it at commit 0330539c.
        _waits_for_a_fenced_router,
    ),
}


def known_fault_of(scenario, run, violation):
    """The name of the first one that explains a violation, or None."""
    return next(
        (name for name, fault in KNOWN_FAULTS.items() if fault.explains(scenario, run, violation)), None
    )
