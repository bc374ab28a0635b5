"""Kills the stack's process groups when the supervisor exits, even after `kill -9`.

The supervisor runs this file in a separate session and writes to its stdin: `+PGID` when a child starts, `-PGID` when
it exits. At EOF the reaper kills the remaining groups. Unlike PR_SET_PDEATHSIG, a pipe is portable, is independent of
the thread that started the child, and covers grandchildren.

To save memory, it imports little and runs isolated (`-I -S`).
"""

import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterable


class Reaper:
    """The supervisor's handle on the reaper process."""

    def __init__(self, keep_open: Iterable[int] = ()) -> None:
        """Start the reaper.

        Args:
            keep_open: File descriptors (locks) that it inherits and holds until all groups have exited.
        """
        self._process = subprocess.Popen(
            [sys.executable, "-I", "-S", __file__],
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            start_new_session=True,
            pass_fds=tuple(keep_open),
        )

    @property
    def pid(self) -> int:
        """The reaper's process id."""
        return self._process.pid

    def watch(self, group: int) -> None:
        """Register a process group to kill when the supervisor exits."""
        self._send(f"+{group}\n")

    def release(self, group: int) -> None:
        """Unregister a process group that has exited, since its id may be reused."""
        self._send(f"-{group}\n")

    def close(self) -> None:
        """Make the reaper kill the remaining groups, and wait for it to exit."""
        if self._process.stdin:
            self._process.stdin.close()
        self._process.wait()

    def _send(self, line: str) -> None:
        assert self._process.stdin is not None  # noqa: S101  (PIPE was asked for)
        try:
            self._process.stdin.write(line.encode())
            self._process.stdin.flush()
        except BrokenPipeError:
            # The reaper was killed. The stack keeps running, without clean-up after kill -9.
            pass


def _kill(group: int) -> bool:
    """Send SIGKILL; return whether the group still exists."""
    try:
        os.killpg(group, signal.SIGKILL)
    except ProcessLookupError, PermissionError:
        return False
    return True


def main() -> None:
    """Read stdin until EOF, then kill the registered groups."""
    groups: set[int] = set()
    for line in sys.stdin:
        (groups.add if line[0] == "+" else groups.discard)(int(line[1:]))
    # waitpid works only on children, so poll every 20 ms for up to 10 s.
    for _ in range(500):
        groups = {group for group in groups if _kill(group)}
        if not groups:
            break
        time.sleep(0.02)


if __name__ == "__main__":
    main()
