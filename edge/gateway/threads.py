"""Runs calls that may block for as long as a network is down."""

import asyncio
import threading
from collections.abc import Callable
from concurrent.futures import Future


def to_daemon_thread[T](call: Callable[[], T]) -> asyncio.Future[T]:
    """As `asyncio.to_thread`, but the process can exit without waiting for the call."""
    outcome = Future[T]()
    outcome.set_running_or_notify_cancel()

    def run() -> None:
        try:
            outcome.set_result(call())
        except Exception as error:
            outcome.set_exception(error)

    threading.Thread(target=run, daemon=True).start()
    return asyncio.wrap_future(outcome)
