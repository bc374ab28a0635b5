"""Runs the blocking basic provider (`sluicemq.identity.basic`) in a dedicated thread pool.

The pool size limits concurrent password checks, and a queued check is cancelled if its client disconnects. A full
queue causes temporary failures, which bounds the cost of a flood of wrong passwords.
"""

import asyncio
from concurrent.futures import ThreadPoolExecutor

from sluicemq.identity.answers import Answer, Failure
from sluicemq.identity.attempt import ConnectAttempt
from sluicemq.identity.basic import BasicProvider
from sluicemq.identity.errors import DatabaseUnavailableError

_MAX_WAITING = 1000  # six seconds at 25 ms each on four threads: about a client's timeout


class BasicInThreads:
    """An asynchronous adapter for `BasicProvider`."""

    name = "basic"

    def __init__(self, provider: BasicProvider, *, threads: int, max_waiting: int = _MAX_WAITING) -> None:
        """`threads` limits running checks; `max_waiting` limits running and queued checks together."""
        self._provider = provider
        self._threads = ThreadPoolExecutor(threads, thread_name_prefix="basic")
        self._max_waiting = max_waiting
        self._waiting = 0

    async def authenticate(self, attempt: ConnectAttempt) -> Answer:
        """Check the client id, user name and password against the database."""
        if self._waiting >= self._max_waiting:
            return Failure(f"too many pending password checks ({self._waiting})", is_temporary=True)
        self._waiting += 1
        try:
            return await asyncio.get_running_loop().run_in_executor(
                self._threads,
                self._provider.authenticate,
                "" if attempt.is_id_assigned else attempt.client_id,
                attempt.username,
                attempt.password,
            )
        except DatabaseUnavailableError as error:
            return Failure(str(error), is_temporary=True)
        finally:
            self._waiting -= 1

    async def close(self) -> None:
        """Shut down the pool and cancel queued checks."""
        self._threads.shutdown(wait=False, cancel_futures=True)
