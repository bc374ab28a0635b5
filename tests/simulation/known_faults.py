"""Faults of the product that seeds find and that are not fixed yet. Delete each together with its fix.

A violation that one of them explains does not stop a search, and is an expected failure in the tests.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass
from itertools import pairwise
from statistics import median

from tests.chaos.verdict import Guarantee
from tests.chaos.verdict.bystanders import BOUND
from tests.simulation.report import message_in


@dataclass(frozen=True)
class KnownFault:
    description: str
    seeds: tuple[int, ...]
    """Some that find it. Any change to the product can change their histories, so several are better."""
    explains: Callable
    """Takes the scenario, the run and a violation."""


def _waits_behind_lookups_of_late_values(scenario, run, violation):
    """The node has not stalled: it acknowledges the topic's values one by one, each a lookup after the last."""
    if violation.guarantee != Guarantee.ACKNOWLEDGEMENTS or ", and came at " not in violation.text:
        return False
    if scenario.tiny.get("coordinator.publishing.fenced_writer:_BATCH") != 1:
        return False
    topic, _, number = message_in(violation.text).partition("#")
    latest = run.history.published[topic][: int(number) + 1][-10:]
    pauses = [later.acknowledged_at - earlier.acknowledged_at for earlier, later in pairwise(latest)]
    are_queued_values = all(value.retain and value.acknowledged_at > value.sent_at + 1 for value in latest)
    return are_queued_values and len(latest) == 10 and 0.1 < median(pauses) < 0.5


def _waits_for_a_fenced_router(_scenario, run, violation):
    wait = re.search(r"for its message, from ([\d.]+) s", violation.text)
    if violation.guarantee != Guarantee.BYSTANDERS or wait is None or "in vain" in violation.text:
        return False
    fences = (at for at, text in run.events if "matches too many new subscriptions" in text)
    return any(abs(at - float(wait[1])) < BOUND for at in fences)


def _reads_hooked_values_in_a_loop(_scenario, _run, violation):
    return "read a log in a shared loop" in violation.text and "in _in_hooks in" in violation.text


KNOWN_FAULTS = {
    "late-values-read-in-loop": KnownFault(
        "To compare a late retained message with the values that are still in the hooks, a shared loop reads them "
        "from the log itself, and its other clients wait for that (I27).",
        (23,),
        _reads_hooked_values_in_a_loop,
    ),
    "queued-values-looked-up": KnownFault(
        "A retained message that has waited for a second in its own node's queue counts as possibly late, so its "
        "transaction first catches up with the retained log twice. That takes about 0.25 s, in which the next ones "
        "become as old. With one message in a transaction, the node then writes under four a second.",
        (140,),
        _waits_behind_lookups_of_late_values,
    ),
    "fence-restarts-router": KnownFault(
        "A message whose routes do not fit into a header restarts the router's query, and every client waits for "
        "that. Nothing slows the subscribers, so restarts can follow one another.",
        (),  # It is rare. Seed 128 finds it at commit 0330539c.
        _waits_for_a_fenced_router,
    ),
}


def known_fault_of(scenario, run, violation):
    """The name of the first one that explains a violation, or None."""
    return next(
        (name for name, fault in KNOWN_FAULTS.items() if fault.explains(scenario, run, violation)), None
    )
