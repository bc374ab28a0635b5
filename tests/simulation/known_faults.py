"""Faults of the product that seeds find and that are not fixed yet. Delete each together with its fix.

A violation that one of them explains does not stop a search, and is an expected failure in the tests.
"""

from collections.abc import Callable
from dataclasses import dataclass


@dataclass(frozen=True)
class KnownFault:
    description: str
    seeds: tuple[int, ...]
    """Some that find it. Any change to the product can change their histories, so several are better."""
    explains: Callable
    """Takes the scenario, the run and a violation."""


KNOWN_FAULTS: dict[str, KnownFault] = {}


def known_fault_of(scenario, run, violation):
    """The name of the first one that explains a violation, or None."""
    return next(
        (name for name, fault in KNOWN_FAULTS.items() if fault.explains(scenario, run, violation)), None
    )
