"""Follows edits of the hooks file.

Overlapping generations must derive the same output from a message, or consumers could not drop the duplicates. So an
edit is no rollover: the running query stops, and the next one keeps the replaced hooks for every offset that the
stopped one may have read.
"""

import logging
import time
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from py4j.protocol import Py4JJavaError  # type: ignore[import-untyped]
from pyspark.errors import PySparkException

from routing.errors import HooksError
from routing.failures import Failure
from routing.hooks.configuration import NO_HOOKS, HooksConfiguration, read_configuration
from routing.hooks.failure_log import FailureLog, FailureTally
from routing.hooks.hooks import Hooks, ReplacedHooks
from routing.supervision.planning import QueryPlan
from sluicemq.contracts.state_record import HookState

if TYPE_CHECKING:
    from routing.hooks.trials import HookTrials

POLL_SECONDS = 1.0
"""An edit counts once two polls have read the same, because editors truncate a file before they write it."""
RETRY_SECONDS = 30.0
"""A rejected edit is validated again this often: its cause may be elsewhere, such as a missing lookup file."""

_log = logging.getLogger(__name__)


class HooksFile:
    """The hooks in effect. For the supervisor's thread; any thread may read `error`, `configuration` and `states`."""

    def __init__(
        self, file: Path, validate: Callable[[HooksConfiguration], None], failures: FailureLog | None = None
    ) -> None:
        """Load the file. `validate` raises `HooksError` for a configuration that cannot run, and so does this."""
        self._file = file
        self._validate = validate
        self.failures = failures
        self._hooks = Hooks(read_configuration(file))
        validate(self._hooks.configuration)
        self._warn_if_empty(self._hooks.configuration)
        self._seen: HooksConfiguration | str = self._hooks.configuration
        self._accepted: HooksConfiguration | None = None
        self._poll_at = self._validate_at = 0.0
        self.error: str | None = None
        """Why the file's present content is not in effect."""
        self.trials: HookTrials | None = None

    @property
    def configuration(self) -> HooksConfiguration:
        """What applies to new messages."""
        return self._hooks.configuration

    def states(self) -> tuple[HookState, ...]:
        """The hooks for the router's status."""
        tally = FailureTally() if self.failures is None else self.failures.tally
        return tally.states(self.configuration)

    def poll(self) -> bool:
        """Whether a valid edit waits. If so, stop the query before calling `for_plan`. Cheap enough for a loop."""
        if self._accepted is None and time.monotonic() >= self._poll_at:
            self._poll_at = time.monotonic() + POLL_SECONDS
            previous = self._seen
            self._seen = self._read()
            if self._seen == self._hooks.configuration:
                self.error = None
            elif self._seen != previous:
                self._validate_at = 0.0
            elif time.monotonic() >= self._validate_at:
                self._consider(self._seen)
        return self._accepted is not None

    @property
    def needs_reloads(self) -> bool:
        """Whether a new query could differ without an edit, by a lookup's rows."""
        return bool(self._hooks.configuration.lookups)

    def follow(self) -> None:
        """Like `poll`, on a standby: it routes nothing, so an edit applies at once."""
        self.poll()
        self._hooks = Hooks(self._accepted or self._hooks.configuration)
        self._accepted = None

    def for_plan(self, plan: QueryPlan) -> Hooks:
        """The hooks of a query that is about to start."""
        hooks = self._hooks
        generation = plan.generation
        if self._accepted is not None:
            replaced = (*hooks.replaced, ReplacedHooks(hooks.configuration, plan.source_ends or {}))
            hooks = Hooks(self._accepted, tuple(filter(self._still_loads, replaced)))
            self._accepted = None
        starts = [generation.starts or {}, *generation.paused.values()]
        needed = tuple(earlier for earlier in hooks.replaced if any(map(earlier.applies_from, starts)))
        self._hooks = replace(hooks, replaced=needed)
        if self.trials is not None:
            self.trials.prepare()
        if self.failures is None:
            return self._hooks
        return replace(self._hooks, reports_to=self.failures.reports.prepare())

    def _read(self) -> HooksConfiguration | str:
        try:
            return read_configuration(self._file)
        except HooksError as error:
            return str(error)

    def _consider(self, edit: HooksConfiguration | str) -> None:
        error = edit if isinstance(edit, str) else self._error_of(edit)
        if error is None and not isinstance(edit, str):
            _log.info("Reloaded %s", self._file)
            self._warn_if_empty(edit)
            self._accepted = edit
        elif error != self.error:
            _log.error("The edited hooks are rejected, and the previous ones stay in effect: %s", error)
        self.error = error
        self._validate_at = time.monotonic() + RETRY_SECONDS

    def _warn_if_empty(self, configuration: HooksConfiguration) -> None:
        if configuration.is_empty:
            _log.warning("%s: %s", self._file, NO_HOOKS)

    def _still_loads(self, replaced: ReplacedHooks) -> bool:
        if error := self._error_of(replaced.configuration):
            _log.warning(
                "Messages that are routed again get the new hooks, because the old ones fail: %s", error
            )
        return error is None

    def _error_of(self, configuration: HooksConfiguration) -> str | None:
        try:
            self._validate(configuration)
        except HooksError as error:
            return str(error)
        except (PySparkException, Py4JJavaError) as error:
            return f"{self._file}: {Failure.of(error).summary}"
        return None
