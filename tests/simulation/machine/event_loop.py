"""asyncio's own loop and transports, on the simulation's sockets and clock."""

import asyncio
from asyncio.selector_events import BaseSelectorEventLoop

from tests.simulation.machine import sockets
from tests.simulation.machine.identities import serial_number
from tests.simulation.machine.scheduler import scheduler

_handlers = {}


class _Future(asyncio.Future):
    __hash__ = serial_number


class _Task(asyncio.Task):
    __hash__ = serial_number


class EventLoop(BaseSelectorEventLoop):
    def __init__(self):
        super().__init__(sockets.Selector())
        self.set_task_factory(lambda loop, coroutine, **options: _Task(coroutine, loop=loop, **options))

    def create_future(self):
        return _Future(loop=self)

    def add_signal_handler(self, number, callback):
        _handlers[scheduler.process.pid, number] = lambda: self.call_soon_threadsafe(callback)

    async def getaddrinfo(self, host, port, **_kind):
        return sockets.getaddrinfo(host, port)

    def _write_to_self(self):
        if self._selector is not None:
            self._selector.interrupt()

    def _make_self_pipe(self):
        """`_write_to_self` needs none."""

    def _close_self_pipe(self):
        """As above."""


def send_signal(process, number):
    """Without a handler, the process dies."""
    if (handler := _handlers.get((process.pid, number))) is None:
        process.kill()
    else:
        process.call_later(0, handler)


def install():
    """Both asyncio and uvloop create this loop from now on."""
    import uvloop

    asyncio.unix_events._UnixDefaultEventLoopPolicy._loop_factory = EventLoop
    uvloop.new_event_loop = EventLoop
    uvloop.run = lambda main: EventLoop().run_until_complete(main)
