"""A planted fault: changes of the product's source text, and the seeds that can reveal them."""

import inspect
import pkgutil
from collections.abc import Sequence, Set
from dataclasses import dataclass
from types import CodeType

from tests.chaos.verdict import Guarantee
from tests.simulation.traits import has_traits, seeds_with

MOST_SEEDS = 100
"""Several times what any fault has needed."""


@dataclass(frozen=True)
class Edit:
    """Replaces a piece of one function. It raises if the product no longer has the function or the piece."""

    function: str
    """As `module:Class.method`."""
    old: str
    new: str

    def apply(self):
        """The function object stays, so the change also reaches whoever has imported or registered it."""
        self.target.__code__ = self.changed_code()

    def changed_code(self):
        """The whole module is compiled, because `super()` works only inside its class."""
        target = self.target
        lines, _ = inspect.findsource(target)
        own_lines, first_line = inspect.getsourcelines(target)
        source = "".join(own_lines)
        if (count := source.count(self.old)) != 1:
            raise LookupError(f"{self.function} has {self.old!r} {count} times: adapt the planted fault")
        before, after = lines[: first_line - 1], lines[first_line - 1 + len(own_lines) :]
        changed = "".join((*before, source.replace(self.old, self.new), *after))
        module = compile(changed, target.__code__.co_filename, "exec", dont_inherit=True)
        return next(code for code in _nested_in(module) if code.co_qualname == target.__qualname__)

    @property
    def target(self):
        found = pkgutil.resolve_name(self.function)
        return found.fget if isinstance(found, property) else getattr(found, "__func__", found)


def _nested_in(code):
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield constant
            yield from _nested_in(constant)


@dataclass(frozen=True, kw_only=True)
class PlantedFault:
    invariant: str
    description: str
    edits: Sequence[Edit]
    """More than one if several mechanisms do the same job, so that removing a single one changes nothing."""
    violates: Set[Guarantee]
    """It counts as found only if one of these is violated."""
    needs: Sequence[Set[str]] = ()
    """A seed can find it if it has a trait of each set (`traits.py`)."""
    seed: int
    """One that has found it. A later change can give it other traits, or make it pass."""

    def plant(self):
        for edit in self.edits:
            edit.apply()

    def promising_seeds(self):
        """Those that have what it needs, without end. Tenants double a seed's cost, so only a need brings them."""
        if has_traits(self.seed, self.needs):
            yield self.seed
        needs_tenants = any("tenants" in alternatives for alternatives in self.needs)
        for seed in seeds_with(self.needs, first=1):
            if seed != self.seed and (needs_tenants or not has_traits(seed, [{"tenants"}])):
                yield seed
