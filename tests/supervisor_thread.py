"""The supervisor of a router or a sink, run in a thread of the test's process."""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

TIMEOUT = 120.0
"""A busy machine may need this long to start a query."""


@dataclass
class Running:
    """A handle on the running job."""

    supervisor: Any
    thread: threading.Thread
    started: threading.Event
    errors: list[BaseException]

    def wait(self) -> None:
        """Wait for the job to exit, and re-raise its error."""
        self.thread.join(TIMEOUT)
        assert not self.thread.is_alive()
        if self.errors:
            raise self.errors[0]

    def wait_until(self, holds: Callable[[], object]) -> None:
        """Poll a condition, while the job has not failed."""
        while not holds():
            assert not self.errors
            self.thread.join(0.1)


@contextmanager
def supervising(supervisor: Any, started: threading.Event) -> Iterator[Running]:
    """Run a supervisor until the block ends. `started` is the event that it sets."""
    errors: list[BaseException] = []

    def run() -> None:
        try:
            supervisor.run()
        except BaseException as error:
            errors.append(error)

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    try:
        yield Running(supervisor, thread, started, errors)
    finally:
        supervisor.stop()
        thread.join(TIMEOUT)
    assert not thread.is_alive()
