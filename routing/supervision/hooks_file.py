"""Follows edits of the hooks file.

Overlapping generations must derive the same output from a message, or consumers could not drop the duplicates. So an
edit is no rollover: the running query stops, and the next one keeps the replaced hooks for every offset that the
stopped one may have read (hook_versions.py).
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
from routing.hooks.hooks import Hooks
from routing.supervision.hook_versions import HookVersions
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
        self.configuration = read_configuration(file)
        """What applies to new messages."""
        validate(self.configuration)
        self._warn_if_empty(self.configuration)
        self._seen: HooksConfiguration | str = self.configuration
        self._accepted: HooksConfiguration | None = None
        self._poll_at = self._validate_at = 0.0
        self.error: str | None = None
        """Why the file's present content is not in effect."""
        self.trials: HookTrials | None = None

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
            if self._seen == self.configuration:
                self.error = None
            elif self._seen != previous:
                self._validate_at = 0.0
            elif time.monotonic() >= self._validate_at:
                self._consider(self._seen)
        return self._accepted is not None

    @property
    def needs_reloads(self) -> bool:
        """Whether a new query could differ without an edit, by a lookup's rows."""
        return bool(self.configuration.lookups)

    def follow(self) -> None:
        """Like `poll`, on a standby: it routes nothing, so an edit applies at once."""
        self.poll()
        self.configuration = self._accepted or self.configuration
        self._accepted = None

    def for_plan(self, plan: QueryPlan, versions: HookVersions) -> Hooks:
        """The hooks of a query that is about to start."""
        hooks = versions.for_plan(plan, self._accepted or self.configuration)
        self.configuration = hooks.configuration
        self._accepted = None
        if self.trials is not None:
            self.trials.prepare()
        return replace(hooks, reports_to=self.failures.reports.prepare()) if self.failures else hooks

    def _read(self) -> HooksConfiguration | str:
        try:
            return read_configuration(self._file)
        except HooksError as error:
            return str(error)

    def _consider(self, edit: HooksConfiguration | str) -> None:
        error = edit if isinstance(edit, str) else error_of(self._validate, edit)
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


def error_of(validate: Callable[[HooksConfiguration], None], configuration: HooksConfiguration) -> str | None:
    """Why a configuration cannot run, if so."""
    try:
        validate(configuration)
    except HooksError as error:
        return str(error)
    except (PySparkException, Py4JJavaError) as error:
        return Failure.of(error).summary
    return None
