"""Starts components, restarts those that exit, and stops them in reverse order.

A component reports progress with output lines that start with a *milestone* (`LISTENING {json}`). The supervisor is
generic; modules such as `kafka`, `router` and `gateway` describe each component as a `Part`.
"""

import re
import signal
import threading
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from admin.errors import PartError
from admin.stack.process import ChildProcess
from admin.stack.reaper import Reaper

INITIAL_BACKOFF = 0.2
"""Seconds before the first restart; short, because it usually succeeds."""
MAX_BACKOFF = 5.0
"""The backoff doubles up to this, so that a crash loop does not occupy a core."""
STABLE_SECONDS = 30.0
"""Uptime after which the backoff resets."""
MAX_FALSE_STARTS = 3
"""`wait_for` fails if a component exits this many times before printing the milestone."""
_JAVA_CAUSE = "Caused by: "


@dataclass(frozen=True)
class Part:
    """A program that the supervisor keeps running."""

    name: str
    command: Sequence[str]
    milestones: Sequence[str] = ()
    """Prefixes of the output lines that report progress."""
    environment: Mapping[str, str] = field(default_factory=dict)
    stop_timeout: float = 15.0
    """Seconds between SIGTERM and SIGKILL."""
    stamp: str = ""
    """Regular expression for the log prefix to strip before matching milestones."""
    restart_delay: float = 0.0
    """The least number of seconds between an exit and the restart."""


class Supervised:
    """A component and its current process, guarded by the supervisor's condition variable."""

    def __init__(self, part: Part) -> None:
        self.part = part
        self.process: ChildProcess | None = None
        self.reached: dict[str, str] = {}
        self.restarts = 0
        self.last_line = ""
        self.last_cause = ""
        """A failing JVM prints its stack trace and its shutdown after the cause."""
        self.stopping = threading.Event()
        self.thread: threading.Thread | None = None


class Supervisor:
    """Runs components until `stop` or the end of its `with` block."""

    def __init__(
        self, logs: Path, locks: Iterable[int] = (), on_event: Callable[[str], None] = lambda _event: None
    ) -> None:
        """Start only the reaper.

        Args:
            logs: Folder for the components' log files.
            locks: File descriptors to hold until all components have exited.
            on_event: Called with one line for each restart.
        """
        logs.mkdir(parents=True, exist_ok=True)
        self.logs = logs
        self._reaper = Reaper(locks)
        self._on_event = on_event
        self._changed = threading.Condition()
        self._parts: dict[str, Supervised] = {}

    def __enter__(self) -> Supervisor:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    @property
    def names(self) -> list[str]:
        """The components' names, in start order."""
        return list(self._parts)

    @property
    def reaper_pid(self) -> int:
        """The id of the process that kills all components when this one exits."""
        return self._reaper.pid

    def start(self, part: Part) -> None:
        """Start a component and keep it running."""
        supervised = Supervised(part)
        with self._changed:
            self._parts[part.name] = supervised
        self._spawn(supervised)
        supervised.thread = threading.Thread(
            target=self._supervise, args=(supervised,), name=part.name, daemon=True
        )
        supervised.thread.start()

    def wait_for(self, name: str, milestone: str, seconds: float) -> str:
        """Wait until the component's current process prints the milestone; return the rest of that line.

        Raises:
            PartError: The wait timed out, or the component exited `MAX_FALSE_STARTS` times.
        """
        supervised = self._parts[name]
        with self._changed:
            false_starts_end = supervised.restarts + MAX_FALSE_STARTS
            self._changed.wait_for(
                lambda: milestone in supervised.reached or supervised.restarts >= false_starts_end,
                timeout=seconds,
            )
            if milestone in supervised.reached:
                return supervised.reached[milestone]
            failed = supervised.restarts >= false_starts_end
        what = (
            f"died {MAX_FALSE_STARTS} times while starting"
            if failed
            else f"was not ready within {seconds:.0f} s"
        )
        cause = f"last exception: {supervised.last_cause[:300]}; " if supervised.last_cause else ""
        last = f" ({cause}last output: {supervised.last_line[:300]})" if supervised.last_line else ""
        raise PartError(f"Component {name} {what}{last}: see {self._log(supervised)}.")

    def wait_for_restart(self, name: str, restarts: int, milestone: str, seconds: float) -> None:
        """Wait until the restart count exceeds `restarts` and the current process has printed the milestone."""
        supervised = self._parts[name]
        with self._changed:
            done = self._changed.wait_for(
                lambda: supervised.restarts > restarts and milestone in supervised.reached, timeout=seconds
            )
        if not done:
            raise PartError(
                f"Component {name} did not restart within {seconds:.0f} s: see {self._log(supervised)}."
            )

    def has_reached(self, name: str, milestone: str) -> bool:
        """Whether the component's current process has printed the milestone."""
        with self._changed:
            return milestone in self._parts[name].reached

    def restarts(self, name: str) -> int:
        """The component's restart count."""
        with self._changed:
            return self._parts[name].restarts

    def pid(self, name: str) -> int:
        """The id of the component's current process."""
        with self._changed:
            process = self._parts[name].process
        assert process is not None  # noqa: S101  (`start` returns only after the first spawn)
        return process.pid

    def signal(self, name: str, number: signal.Signals) -> None:
        """Send a signal to the component's process group."""
        with self._changed:
            process = self._parts[name].process
        if process:
            process.signal(number)

    def stop(self) -> None:
        """Stop all components in reverse start order, then the reaper. Idempotent."""
        for name in reversed(self.names):
            self.stop_part(name)
        self._reaper.close()

    def stop_part(self, name: str) -> None:
        """Stop one component without restarting it. Idempotent."""
        supervised = self._parts[name]
        supervised.stopping.set()
        if supervised.thread and not supervised.thread.is_alive():
            return  # its process id may have been reused
        if supervised.process:
            supervised.process.stop(supervised.part.stop_timeout)
        if supervised.thread:
            supervised.thread.join()

    def _supervise(self, supervised: Supervised) -> None:
        backoff = INITIAL_BACKOFF
        while True:
            started_at = time.monotonic()
            assert supervised.process is not None  # noqa: S101  (`start` and the end of this loop spawn)
            status = supervised.process.wait()
            if supervised.stopping.is_set():
                return
            backoff = INITIAL_BACKOFF if time.monotonic() - started_at > STABLE_SECONDS else backoff
            backoff = max(backoff, supervised.part.restart_delay)
            with self._changed:
                supervised.restarts += 1
                supervised.reached.clear()
                self._changed.notify_all()
            name = supervised.part.name
            self._on_event(
                f"{name} ended ({_describe(status)}); restart {supervised.restarts} in {backoff:g} s"
            )
            if supervised.stopping.wait(backoff):
                return
            backoff = min(2 * backoff, MAX_BACKOFF)
            self._spawn(supervised)

    def _spawn(self, supervised: Supervised) -> None:
        part = supervised.part
        with self._changed:  # or its first milestone could be seen while `process` is still the previous one
            run = supervised.process = ChildProcess(
                part.command,
                self._log(supervised),
                self._reaper,
                lambda line: self._on_line(supervised, line),
                part.environment,
            )
        if supervised.stopping.is_set():  # A concurrent `stop` may have missed this process.
            run.signal(signal.SIGKILL)

    def _on_line(self, supervised: Supervised, line: str) -> None:
        with self._changed:
            if line.strip():
                supervised.last_line = line.strip()
            if line.startswith(_JAVA_CAUSE):
                supervised.last_cause = line.removeprefix(_JAVA_CAUSE).strip()
            line = re.sub(f"^(?:{supervised.part.stamp})", "", line)
            for milestone in supervised.part.milestones:
                if line == milestone or line.startswith(f"{milestone} "):
                    supervised.reached[milestone] = line[len(milestone) + 1 :]
                    self._changed.notify_all()

    def _log(self, supervised: Supervised) -> Path:
        return self.logs / f"{supervised.part.name}.log"


def _describe(status: int) -> str:
    return f"status {status}" if status >= 0 else signal.Signals(-status).name
