"""Chooses the conditions to break, and for each the seeds that are most likely to notice."""

import ast
import sys
from dataclasses import dataclass
from random import Random

from tests.simulation.mutation.conditions import Condition, conditions_of, rewrite

DELIVERY_PATH = (
    "coordinator.forwarding",
    "coordinator.retained",
    "coordinator.sessions.returns",
    "coordinator.shares",
    "coordinator.subscriptions",
    "edge.gateway.connections.held_messages",
    "edge.gateway.delivery",
    "edge.gateway.matching",
    "edge.gateway.subscriptions",
)
BREAKS = {"negated": (True, False), "always true": (True, True), "always false": (False, False)}
"""What each makes of a false and of a true condition."""


@dataclass(frozen=True)
class Mutant:
    condition: Condition
    how: str
    """One of `BREAKS`."""

    @property
    def name(self):
        return f"{self.condition.name} is {self.how}"

    def plant(self):
        if_false, if_true = map(ast.Constant, BREAKS[self.how])
        module = sys.modules[self.condition.module]
        rewrite(module, lambda condition: (if_true, if_false) if condition == self.condition else None)

    def promising(self, recordings):
        """The recordings of the seeds in which it changes a value, best first.

        The best one changes it often, takes many of the function's other branches, and is cheap.
        """
        in_function = f"{self.condition.module}:{self.condition.function}: "

        def promise(recording):
            counts = (
                counts for name, counts in recording["outcomes"].items() if name.startswith(in_function)
            )
            branches = sum(count > 0 for both in counts for count in both)
            return self._changes_in(recording) * branches / recording["cpu_seconds"]

        return sorted(filter(self._changes_in, recordings), key=promise, reverse=True)

    def _changes_in(self, recording):
        counts = recording["outcomes"].get(self.condition.name, (0, 0))
        return sum(counts[value] for value in (False, True) if BREAKS[self.how][value] != value)


def modules_on_path():
    """The simulation has imported them all."""
    return [sys.modules[name] for name in sorted(sys.modules) if name.startswith(DELIVERY_PATH)]


def conditions_in(modules, containing=""):
    found = (condition for module in modules for condition in conditions_of(module))
    return [condition for condition in found if containing in condition.name]


def choose(conditions, count, seed):
    """Each condition has its own generator, so that a change of the product alters few of the choices."""
    chosen = sorted(conditions, key=lambda condition: Random(f"{seed} {condition.name}").random())[:count]
    return [
        Mutant(condition, Random(f"{seed} how {condition.name}").choice([*BREAKS])) for condition in chosen
    ]
