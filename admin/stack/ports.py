"""Loopback ports: find free ones, and check that given ones are free before anything is started."""

import errno
import itertools
import os
import random
import socket
import threading
from collections.abc import Iterator

from admin.errors import UsageError

LOOPBACK = "127.0.0.1"


# Below the ephemeral range, so that an outgoing connection cannot take a port before its server binds it.
_POOL = range(20_000, 32_000)
_SLICES = 120


def _claimed_ports() -> Iterator[int]:
    """Yield the ports of one slice of the pool after another, skipping the slices of other processes.

    A chosen port looks free until its component has started, and again while it restarts. So a process claims a slice
    by binding a UDP socket to the slice's first port.
    """
    for index in random.sample(range(_SLICES), _SLICES):  # nosec B311
        ports = _POOL[index::_SLICES]
        with socket.socket(type=socket.SOCK_DGRAM) as claim:
            try:
                claim.bind((LOOPBACK, ports[0]))
            except OSError:
                continue
            claim.detach()  # It stays open until the process exits.
        yield from random.sample(ports, len(ports))  # nosec B311


_candidates = itertools.cycle(_claimed_ports())
_choosing = threading.Lock()


def free_ports(count: int) -> list[int]:
    """Return `count` free TCP ports on the loopback address. No port repeats until the whole pool is used."""
    with _choosing:
        one_round = itertools.islice(_candidates, len(_POOL))
        return list(itertools.islice(filter(_is_free, one_round), count))


def _is_free(port: int) -> bool:
    try:
        socket.create_server((LOOPBACK, port)).close()
    except OSError:
        return False
    return True


def require_free(host: str, port: int, flag: str = "--port") -> None:
    """Check that a server could listen on the port that a flag has chosen.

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
                f"Port {port} on {host} is in use: stop what listens there, or give another {flag}."
            ) from error
        # socket's own message would repeat the address.
        reason = os.strerror(error.errno) if error.errno else str(error)
        raise UsageError(f"Cannot listen on {host}:{port} ({reason}): give another {flag}.") from error
