"""Keeps each message under the hooks that may have routed it already (I4).

Consumers drop a repeat by its offset. But a message that other hooks give another topic gets another offset, so a
client would get both results. Replaced hooks therefore stay in the plan until the position has passed all that they may
have read. They are stored in `tbmq.sys.router` before a query uses them, because a successor has only the edited file.
"""

import logging
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace

from routing.hooks.configuration import HooksConfiguration
from routing.hooks.hooks import Hooks, ReplacedHooks
from routing.supervision.planning import QueryPlan
from routing.supervision.router_log import RouterLog
from sluicemq.contracts import typed_json
from sluicemq.formats.errors import RecordError

_log = logging.getLogger(__name__)


@dataclass(frozen=True)
class _Stored:
    """It has no lookups: their options hold passwords, and no Kafka record may name the files that a router reads."""

    configuration: HooksConfiguration
    replaced: tuple[ReplacedHooks, ...] = ()
    ends: Mapping[int, int] | None = None
    """Set if the last router has stopped: `configuration` has routed nothing from here on."""
    inherited_at: Mapping[int, int] | None = None
    """Where a router has started with the `replaced` hooks of another."""


class HookVersions:
    """For the supervisor's thread. Methods raise `RouteTableError` if Kafka does not answer."""

    def __init__(
        self,
        log: RouterLog,
        error_of: Callable[[HooksConfiguration], str | None],
        may_store: Callable[[], bool] = lambda: True,
    ) -> None:
        """`error_of` tells why a configuration cannot run."""
        self._log = log
        self._error_of = error_of
        self._may_store = may_store
        self._hooks: Hooks | None = None
        self._stored: _Stored | None = None
        self._inherited_at: Mapping[int, int] | None = None

    def for_plan(self, plan: QueryPlan, configuration: HooksConfiguration) -> Hooks:
        """The hooks of a query that is about to start. New messages get `configuration`."""
        hooks = self._hooks or self._inherit(plan, configuration)
        replaced = hooks.replaced
        if hooks.configuration != configuration:
            replaced += (ReplacedHooks(hooks.configuration, plan.source_ends or {}),)
        starts = [plan.generation.starts or {}, *plan.generation.paused.values()]
        replaced = tuple(earlier for earlier in replaced if any(map(earlier.applies_from, starts)))
        if self._hooks is None or hooks.configuration != configuration:
            replaced = tuple(filter(self._still_loads, replaced))
        if self._hooks is None:
            self._inherited_at = plan.generation.starts if replaced else None
        self._hooks = Hooks(configuration, replaced)
        self.store()
        return self._hooks

    def store(self, ends: Mapping[int, int] | None = None) -> None:
        """Tell a successor of the present hooks. With `ends`, this router has stopped, and no other routes."""
        if self._hooks is None or not self._may_store():
            return
        hooks = _with_lookups_of(HooksConfiguration(), self._hooks)
        wanted = _Stored(hooks.configuration, hooks.replaced, ends, self._inherited_at)
        if wanted != self._stored:
            self._log.store_hooks(typed_json.dump(wanted))
            self._stored = wanted

    def forget(self) -> None:
        """Another router is active, and may get other hooks."""
        self._hooks = None

    def _inherit(self, plan: QueryPlan, present: HooksConfiguration) -> Hooks:
        stored = self._stored = None
        with suppress(RecordError):
            stored = self._stored = typed_json.load(_Stored, self._log.load_hooks(), "the hooks")
        if stored is None:
            return Hooks(present)
        # Otherwise a hook that never ends could not be replaced.
        if stored.inherited_at is not None and stored.inherited_at == plan.generation.starts:
            _log.warning(
                "Messages that are routed again get the new hooks: the old ones have made no progress"
            )
            stored = replace(stored, replaced=())
        hooks = _with_lookups_of(present, Hooks(stored.configuration, stored.replaced))
        if stored.ends is None or hooks.configuration == present:
            return hooks
        return Hooks(present, (*hooks.replaced, ReplacedHooks(hooks.configuration, stored.ends)))

    def _still_loads(self, replaced: ReplacedHooks) -> bool:
        if error := self._error_of(replaced.configuration):
            _log.warning(
                "Messages that are routed again get the new hooks, because the old ones fail: %s", error
            )
        return error is None


def _with_lookups_of(other: HooksConfiguration, hooks: Hooks) -> Hooks:
    replaced = (
        ReplacedHooks(replace(earlier.configuration, lookups=other.lookups), earlier.ends)
        for earlier in hooks.replaced
    )
    return Hooks(replace(hooks.configuration, lookups=other.lookups), tuple(replaced))
