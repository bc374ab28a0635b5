"""Searches for a seed that finds each planted fault. The file of results lets it resume."""

import itertools
from contextlib import contextmanager

from tests.simulation.planted import PLANTED
from tests.simulation.results import IN_CI
from tests.simulation.seed import Attempt


class Search:
    """For one fault."""

    def __init__(self, name, results, most_seeds):
        self._name, self._results, self._most_seeds = name, results, most_seeds
        self._fault = PLANTED[name]
        self.found_by = None

    def attempts(self):
        """For `run_in_rounds`. A seed finds the fault only if it passes without it."""
        for seed in itertools.islice(self._fault.promising_seeds(), self._most_seeds):
            if seed not in self._results.of(self._name):
                yield Attempt(seed, self._planted, self._name)
            if self._fault.violates.isdisjoint(self._results.of(self._name)[seed]["violated"]):
                continue
            if seed >= IN_CI and seed not in self._results.of():
                yield Attempt(seed)
            if seed < IN_CI or not self._results.of()[seed]["failure"]:
                self.found_by = seed
                return

    @contextmanager
    def _planted(self, _seed):
        self._fault.plant()
        yield

    def __str__(self):
        runs = self._results.of(self._name)
        if self.found_by is not None:
            return f"found      {self._name}\n    Seed {self.found_by}: {runs[self.found_by]['failure']}"
        failures = (f"Seed {seed}: {run['failure']}" for seed, run in runs.items() if run["failure"])
        return "\n    ".join((f"NOT FOUND  {self._name}, by the seeds {list(runs)}", *failures))
