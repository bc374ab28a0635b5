"""Ends the process when a thread, a task or a future that nobody awaits fails (I16).

Background work retries the failures that it expects. Work for a single client handles all of its failures, so that no
client can end a node.
"""

import logging
import os
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, NoReturn
lazy import asyncio
lazy from concurrent.futures import Future

log = logging.getLogger(__name__)


@contextmanager
def exiting_on_failure(process: str) -> Iterator[None]:
    """Surrounds or decorates a process's main function. `process` names it in the log."""

    def died(thread: threading.ExceptHookArgs) -> None:
        if thread.exc_type is not SystemExit:
            crash(process, thread.exc_value)

    previous = threading.excepthook
    threading.excepthook = died
    try:
        yield
    finally:
        threading.excepthook = previous


def watched[Work: "asyncio.Future[Any] | Future[Any]"](work: Work) -> Work:
    """Treat an exception of this task or future as that of a thread. Cancelling it is no failure."""
    work.add_done_callback(_report)
    return work


def crash(process: str, error: BaseException | None) -> NoReturn:
    """Exit at once with status 1, for the supervisor to restart the process.

    An orderly stop would wait for the component that has failed. The cluster recovers as it does after `kill -9`.
    """
    log.critical("The %s exits after a fatal error; restart it: %s", process, error, exc_info=error)
    os._exit(1)


def _report(work: asyncio.Future[Any] | Future[Any]) -> None:
    if not work.cancelled() and (error := work.exception()) is not None:
        failure = type(error), error, error.__traceback__, threading.current_thread()
        threading.excepthook(threading.ExceptHookArgs(failure))
