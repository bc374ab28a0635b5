"""Turns the link's callbacks into futures."""

import asyncio
from collections.abc import Callable

from sluicemq.contracts.link.messages import Event, Query
from sluicemq.contracts.link.port import Link


def reply[T](start: Callable[[Callable[[T], None]], None]) -> asyncio.Future[T]:
    """Call `start` with a callback that resolves the returned future, unless that has been cancelled."""
    future: asyncio.Future[T] = asyncio.get_running_loop().create_future()
    start(lambda value: None if future.done() else future.set_result(value))
    return future


def ask[AnswerT: Event](link: Link, query: Query[AnswerT]) -> asyncio.Future[AnswerT]:
    """Send a query now; returns its answer."""
    return reply(lambda answered: link.ask(query, answered))
