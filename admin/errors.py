"""Errors that the `sluicemq` command shows to its user.

    AdminError                 one sentence, exit status 1
    ├── UsageError             an option or setting is invalid: exit status 2
    ├── PartError              a component of the stack did not start
    ├── KafkaUnavailableError  Kafka is unreachable or could not complete a request
    └── NotConfiguredError     a required setting is missing

This module must import no library.
"""

import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from sluicemq.contracts.admin_error import AdminError as AdminError


class UsageError(AdminError):
    """An invalid option or setting, detected before anything starts."""

    exit_status = 2


class PartError(AdminError):
    """A component of the embedded stack exited or timed out while starting."""


class KafkaUnavailableError(AdminError):
    """Kafka is unreachable or could not complete a request; retry later."""


class NotConfiguredError(AdminError):
    """The request needs a setting that is missing; the message names it."""


def exit_status_of(act: Callable[[], object]) -> int:
    """Run `act` as a program: print any AdminError to stderr and return the exit status."""
    try:
        act()
    except AdminError as error:
        sys.stderr.write(f"{error}\n")
        return error.exit_status
    return 0


@contextmanager
def reported_as(kind: type[AdminError], *causes: type[Exception]) -> Iterator[None]:
    """Raise `kind` for one of the `causes` in the block, with its message as a sentence."""
    try:
        yield
    except causes as error:
        raise kind(f"{error}.") from error
