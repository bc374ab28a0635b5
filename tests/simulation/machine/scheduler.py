"""Runs every thread of every simulated process as a greenlet, in an order that the seed decides.

A thread runs until it waits. The clock then jumps to the next event, so waiting costs no real time.
"""

import itertools
import math
from asyncio.events import _get_running_loop, _set_running_loop
from asyncio.tasks import _swap_current_task
from heapq import heappop, heappush
from random import Random

from greenlet import getcurrent, greenlet

_BOOTED = 1_000.0
"""The monotonic clock's first value. Code that remembers "never" as 0 must not find that recent."""
_SHORTEST_WAIT = 20e-6
_WAKING = 200e-6
"""The most seconds that a thread needs to wake up. This is what varies the order of threads."""
_POLL, _MOST_OVERSLEPT = 0.1, 0.15
"""A thread whose short waits keep timing out wakes ever later, as on a busy machine. Idle time then costs little."""


class DeadlockError(Exception):
    """Every thread waits, and nothing is scheduled."""


class Process:
    """Threads that are killed and frozen together."""

    def __init__(self, name):
        self.name, self.pid = name, next(scheduler.pids)
        self.is_running, self.is_dead = True, False
        self.clock_offset = 0.0
        """Seconds by which its wall clock is ahead."""
        self.on_exit = []
        self.threads = []
        """They are kept after its death, because a collected greenlet would run its `finally` blocks."""
        self._held = []

    def start(self, function, thread=None):
        """Run a function in a new thread. `thread` is what `threading.current_thread` returns there."""
        return Thread(self, function, thread)

    def call_later(self, seconds, function, *arguments):
        """Work of a library's own threads. It must not wait."""
        scheduler.call_later(seconds, self.call, function, *arguments)

    def call(self, function, *arguments):
        """The same from a scheduled event, as soon as the process runs."""
        if self.is_running:
            scheduler.enter(self)
            function(*arguments)
        elif not self.is_dead:
            self._held.append((function, arguments))

    def freeze(self):
        self.is_running = False

    def resume(self):
        if self.is_dead:
            return
        self.is_running = True
        held, self._held = self._held, []
        for function, arguments in held:
            self.call_later(0, function, *arguments)

    def kill(self):
        if self.is_dead:
            return
        self.is_running, self.is_dead = False, True
        for callback in self.on_exit:
            callback()


class Thread:
    """One flow of control."""

    def __init__(self, process, function, public=None):
        """Without a function, it stands for the caller."""
        self.process, self.public = process, public
        self.has_ended, self.ended = False, Waiters()
        self.turn = 0
        """Counts its waits, so that a late wake-up call cannot end a later one."""
        self.idle_polls = 0
        self._function, self._loop = function, None
        process.threads.append(self)
        if function is None:
            self._greenlet = getcurrent()
        else:
            self._greenlet = greenlet(self._run, scheduler.dispatcher)
            self.wake()

    def wake(self):
        self.idle_polls = 0
        scheduler.call_later(scheduler.random.random() * _WAKING, self._continue, self.turn)

    def wait(self, seconds):
        """Until `wake`, or for so long. None has no limit."""
        if seconds is not None:
            if 0 < seconds <= _POLL:
                self.idle_polls += 1
                seconds += min(seconds * (self.idle_polls >> 2), _MOST_OVERSLEPT)
            scheduler.call_later(max(seconds, _SHORTEST_WAIT), self._continue, self.turn)
        loop = self._loop = _get_running_loop()
        # asyncio keeps one running task for each real thread, and all greenlets share one thread.
        task = loop and _swap_current_task(loop, None)
        scheduler.dispatcher.switch()
        if task is not None:
            _swap_current_task(loop, task)

    def _continue(self, turn):
        if turn != self.turn:
            return
        if not self.process.is_running:
            self.process.call(self._continue, turn)
            return
        self.turn += 1
        scheduler.enter(self.process)
        scheduler.thread = self
        _set_running_loop(self._loop)
        self._greenlet.switch()
        scheduler.thread = None

    def _run(self):
        self._function()
        self.has_ended = True
        self.process.threads.remove(self)
        self.ended.notify_all()


class Waiters:
    """The threads that wait for something."""

    __slots__ = ("_threads",)

    def __init__(self):
        self._threads = []

    @property
    def is_empty(self):
        return not self._threads

    def wait(self, seconds=None):
        """Whether it was notified in time."""
        thread = scheduler.thread
        self._threads.append(thread)
        thread.wait(seconds)
        if thread not in self._threads:
            return True
        self._threads.remove(thread)
        return False

    def wait_for(self, condition, seconds=None):
        """Whether the condition came to hold in time. None or a negative time has no limit."""
        deadline = math.inf if seconds is None or seconds < 0 else scheduler.now + seconds
        while not condition():
            if scheduler.now >= deadline:
                return False
            self.wait(None if deadline == math.inf else deadline - scheduler.now)
        return True

    def notify(self, count=1):
        woken, self._threads = self._threads[:count], self._threads[count:]
        for thread in woken:
            thread.wake()

    def notify_all(self):
        if self._threads:
            self.notify(len(self._threads))


class Scheduler:
    """The clock, the events to come, and what is running now."""

    def __init__(self):
        self.now = _BOOTED
        self.random = Random(0)
        self.pids = itertools.count(100)
        self.process = self.thread = self.dispatcher = None
        self.on_switch = lambda _left, _entered: None
        """Called with two processes, to exchange what they keep in a module's variable."""
        self._events, self._order = [], itertools.count()

    def start(self):
        """Make the caller the first thread of the first process."""
        self.dispatcher = greenlet(self._dispatch)
        self.process = Process("test")
        self.thread = Thread(self.process, None)

    def call_later(self, seconds, function, *arguments):
        """An event outside all processes. It must not wait."""
        heappush(self._events, (self.now + seconds, next(self._order), function, arguments))

    def call_at(self, at, function, *arguments):
        """Events with the same time keep their order."""
        heappush(self._events, (at, next(self._order), function, arguments))

    def sleep(self, seconds):
        self.thread.wait(seconds)

    def work(self, seconds):
        """Let the current thread be busy for a while. Unlike an idle one, it is not late."""
        self.thread.idle_polls = 0
        self.thread.wait(seconds)

    def enter(self, process):
        if process is not self.process:
            self.on_switch(self.process, process)
            self.process = process

    def _dispatch(self):
        events = self._events
        self.thread = None
        while events:
            at, _, function, arguments = heappop(events)
            if at > self.now:
                self.now = at
            function(*arguments)
        raise DeadlockError


scheduler = Scheduler()
