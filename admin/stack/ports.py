"""Loopback ports: find free ones, and check that given ones are free before anything is started."""

from __future__ import annotations

import errno
import itertools
import os
import random
import socket

from admin.errors import UsageError

LOOPBACK = "127.0.0.1"


# Below the ephemeral range, so that an outgoing connection cannot take a port before its server binds it.
_POOL = range(20_000, 32_000)
# Shuffled, so that processes rarely choose the same port. Shared, because a stack chooses all ports before it listens.
_candidates = itertools.cycle(random.sample(_POOL, len(_POOL)))  # nosec B311


def free_ports(count: int) -> list[int]:
    """Return `count` free TCP ports on the loopback address. No port repeats until the whole pool is used."""
    one_round = itertools.islice(_candidates, len(_POOL))
    return list(itertools.islice(filter(_is_free, one_round), count))


def _is_free(port: int) -> bool:
    try:
        socket.create_server((LOOPBACK, port)).close()
    except OSError:
        return False
    return True


def require_free(host: str, port: int) -> None:
    """Check that a server could listen on the port now.

    Raises:
        UsageError: The port is in use or not permitted.
    """
    try:
        # SO_REUSEADDR, which create_server sets, ignores what a stopped server left behind in TIME_WAIT.
        socket.create_server((host, port)).close()
    except OverflowError as error:
        raise UsageError(f"{port} is not a port: give a number from 1 to 65535.") from error
    except OSError as error:
        if error.errno == errno.EADDRINUSE:
            raise UsageError(
                f"Port {port} on {host} is in use: stop what listens there, or give another port."
            ) from error
        # socket's own message would repeat the address.
        reason = os.strerror(error.errno) if error.errno else str(error)
        raise UsageError(f"Cannot listen on {host}:{port} ({reason}): give another port.") from error
