"""A child process in its own process group, whose output goes to a log file and a callback."""

import os
import signal
import subprocess
import threading
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO

from admin.stack.reaper import Reaper

SAFE_IMPORTS = {"PYTHONSAFEPATH": "1"}
"""Keeps the working directory and a script's own folder off `sys.path`, where a user's admin.py would be imported in
place of our package. Unlike `python -P` it is inherited, so it reaches the Python processes that Spark starts."""
_FEW_ARENAS = {"MALLOC_ARENA_MAX": "2"}
"""By default glibc gives threads up to eight heaps per core, and each keeps its freed memory."""
MAX_LOG_BYTES = 16 << 20
"""Size at which a log file is rotated to `.1`, to bound disk usage."""


class ChildProcess:
    """A running program. Its descendants share its process group and are killed with it."""

    def __init__(
        self,
        command: Sequence[str],
        log: Path,
        reaper: Reaper,
        on_line: Callable[[str], None],
        environment: Mapping[str, str] | None = None,
    ) -> None:
        """Start it.

        Args:
            command: Program and arguments.
            log: File that its stdout and stderr are appended to.
            reaper: Kills it when this process is gone.
            on_line: Called in another thread with each line of its output.
            environment: Variables to set besides those of this process.
        """
        self._log = log
        self._on_line = on_line
        self._process = subprocess.Popen(
            list(command),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            env={**_FEW_ARENAS, **os.environ, **SAFE_IMPORTS, **(environment or {})},
            # Linux shares the CPU among sessions (autogroup). Otherwise the gateways' hundreds of threads can starve a
            # router that is starting or taking over.
            start_new_session=True,
        )
        reaper.watch(self.pid)
        self._reaper = reaper
        self._reader = threading.Thread(target=self._read, name=f"log of {log.stem}", daemon=True)
        self._reader.start()

    @property
    def pid(self) -> int:
        """The process id, which is also the id of its process group."""
        return self._process.pid

    def signal(self, number: signal.Signals) -> None:
        """Send a signal to the process group."""
        with suppress(ProcessLookupError):
            os.killpg(self.pid, number)

    def wait(self) -> int:
        """Wait for the exit, kill remaining descendants, and return the status (negative for a signal)."""
        status = self._process.wait()
        # A Spark job's JVM can outlive its Python process, and vice versa.
        self.signal(signal.SIGKILL)
        self._reaper.release(self.pid)
        self._reader.join()
        return status

    def stop(self, stop_timeout: float) -> None:
        """Send SIGTERM, then SIGKILL after the timeout in seconds. Another thread must be in `wait`."""
        self.signal(signal.SIGTERM)
        self.signal(signal.SIGCONT)  # A stopped process cannot handle SIGTERM.
        try:
            self._process.wait(stop_timeout)
        except subprocess.TimeoutExpired:
            self.signal(signal.SIGKILL)

    def _read(self) -> None:
        assert self._process.stdout is not None  # noqa: S101  (PIPE was asked for)
        log: BinaryIO = self._log.open("ab", buffering=0)
        try:
            with self._process.stdout as output:
                for line in output:
                    log = self._append(log, line)
                    self._on_line(line.decode(errors="replace").rstrip())
        finally:
            log.close()

    def _append(self, log: BinaryIO, line: bytes) -> BinaryIO:
        with suppress(OSError):  # a full disk costs lines of the log, and must not end the stack
            log.write(line)
            if log.tell() >= MAX_LOG_BYTES:
                self._log.replace(self._log.with_name(self._log.name + ".1"))
                full = log
                log = self._log.open("ab", buffering=0)
                full.close()
        return log
