"""Counts how often each condition is true and false, at almost no cost.

Each outcome gets a line number of its own, beyond the end of its file. `sys.monitoring` reports a line until it is
told not to, so real lines cost one call each, and outcomes at most `ENOUGH`.
"""

import ast
import sys
from collections import Counter

from tests.simulation.mutation.conditions import rewrite

ENOUGH = 100
"""Further evaluations would not make a seed more promising."""
_FIRST_LINE = 1_000_000
_TOOL = 4  # no standard tool has this id


class Outcomes:
    """Rewrites some modules. Their behaviour stays the same."""

    def __init__(self, modules):
        self._outcomes, self._hits = [], Counter()
        self._codes = [code for module in modules for code in rewrite(module, self._marked_values)]

    def _marked_values(self, condition):
        return self._marked(condition, value=True), self._marked(condition, value=False)

    def _marked(self, condition, value):
        line = _FIRST_LINE + len(self._outcomes)
        self._outcomes.append((condition.name, value))
        return ast.Constant(value, lineno=line, end_lineno=line, col_offset=0, end_col_offset=0)

    def start(self):
        sys.monitoring.use_tool_id(_TOOL, "outcomes of conditions")
        sys.monitoring.register_callback(_TOOL, sys.monitoring.events.LINE, self._reached)
        for code in self._codes:
            sys.monitoring.set_local_events(_TOOL, code, sys.monitoring.events.LINE)

    def _reached(self, _code, line):
        if line < _FIRST_LINE:
            return sys.monitoring.DISABLE
        self._hits[line] += 1
        return sys.monitoring.DISABLE if self._hits[line] >= ENOUGH else None

    def stop(self):
        """By the name of each evaluated condition, how often it was false and how often true."""
        sys.monitoring.free_tool_id(_TOOL)
        counts = {}
        for line, hits in self._hits.items():
            name, value = self._outcomes[line - _FIRST_LINE]
            counts.setdefault(name, [0, 0])[value] = min(hits, ENOUGH)
        return counts
