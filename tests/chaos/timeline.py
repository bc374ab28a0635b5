"""The clock and event log of a run."""

import threading
import time
from collections.abc import Callable
from datetime import datetime
from pathlib import Path


class Timeline:
    """Writes each event with the local time, as the components' logs do, and the run's time. Thread-safe."""

    def __init__(self, file: Path, show: Callable[[str], None]) -> None:
        file.parent.mkdir(parents=True, exist_ok=True)
        self.violations: list[str] = []
        self._file = file.open("w", encoding="utf-8")
        self._lock = threading.Lock()
        self._show = show
        self._began_at = time.monotonic()

    def now(self) -> float:
        """Seconds since the run began, to the microsecond: more digits would only enlarge a saved history."""
        return round(time.monotonic() - self._began_at, 6)

    def record(self, event: str, *, is_shown: bool = False) -> None:
        """Log an event."""
        line = f"{clock_time(time.time())} {self.now():6.1f} s  {event}"
        with self._lock:
            self._file.write(line + "\n")
            if is_shown:
                self._file.flush()
                self._show(line)

    def announce(self, event: str) -> None:
        """Log an event and print it."""
        self.record(event, is_shown=True)

    def violation(self, description: str) -> None:
        """Log and print something that fails the run, whatever the verdict."""
        self.violations.append(description)
        self.announce(f"VIOLATION: {description}")

    def close(self) -> None:
        """Close the file."""
        self._file.close()


def clock_time(at: float) -> str:
    """A Unix time as the local time of day, with milliseconds."""
    return datetime.fromtimestamp(at).astimezone().time().isoformat("milliseconds")
