"""The `threading` module on the scheduler. Queues, semaphores, timers and thread pools are built on these."""

import queue
import sys
import threading

from greenlet import getcurrent

from tests.simulation.machine.scheduler import Waiters, scheduler


class Lock:
    __slots__ = ("__weakref__", "_depth", "_owner", "_waiters")

    def __init__(self):
        self._depth, self._owner, self._waiters = 0, None, None

    def acquire(self, blocking=True, timeout=-1):
        if self._depth and not (blocking and self._await_release(timeout)):
            return False
        self._depth, self._owner = 1, getcurrent()
        return True

    def release(self, *_exception):
        self._depth -= 1
        if self._waiters is not None and not self._depth:
            self._waiters.notify_all()

    def locked(self):
        return self._depth > 0

    __enter__, __exit__ = acquire, release

    def _await_release(self, timeout):
        self._waiters = self._waiters or Waiters()
        return self._waiters.wait_for(lambda: not self._depth, timeout)

    def _at_fork_reinit(self):
        self._depth = 0


class RLock(Lock):
    __slots__ = ()

    def acquire(self, blocking=True, timeout=-1):
        if self._depth and self._owner is getcurrent():
            self._depth += 1
            return True
        return Lock.acquire(self, blocking, timeout)

    __enter__ = acquire

    # The standard `Condition` needs these three of a reentrant lock.

    def _is_owned(self):
        return self._depth > 0 and self._owner is getcurrent()

    def _release_save(self):
        depth, self._depth = self._depth, 1
        self.release()
        return depth

    def _acquire_restore(self, depth):
        self.acquire()
        self._depth = depth


class Condition(RLock):
    __slots__ = ("_sleepers",)

    def __init__(self, lock=None):  # noqa: ARG002 - see __new__
        super().__init__()
        self._sleepers = Waiters()

    def __new__(cls, lock=None):
        return super().__new__(cls) if lock is None else _StandardCondition(lock)

    def wait(self, timeout=None):
        depth = self._release_save()
        was_notified = self._sleepers.wait(timeout)
        self._acquire_restore(depth)
        return was_notified

    def notify(self, n=1):
        self._sleepers.notify(n)

    def notify_all(self):
        self._sleepers.notify_all()

    wait_for = threading.Condition.wait_for


_StandardCondition = threading.Condition
"""It works with any lock, but takes several times as long as one that is its own."""


class Event:
    def __init__(self):
        self._is_set, self._waiters = False, Waiters()

    def is_set(self):
        return self._is_set

    def set(self):
        self._is_set = True
        self._waiters.notify_all()

    def clear(self):
        self._is_set = False

    def wait(self, timeout=None):
        if self._is_set or (timeout is not None and timeout <= 0):
            return self._is_set
        return self._waiters.wait(timeout)

    def _at_fork_reinit(self):
        pass


class SimpleQueue(queue._PySimpleQueue):
    def __init__(self):
        super().__init__()
        self._waiters = Waiters()

    def put(self, item, block=True, timeout=None):  # noqa: ARG002 - it is never full
        self._queue.append(item)
        self._waiters.notify_all()

    def get(self, block=True, timeout=None):
        if not self._waiters.wait_for(self._queue.__len__, timeout if block else 0):
            raise queue.Empty
        return self._queue.popleft()


def _start(thread):
    def run():
        try:
            thread.run()
        except Exception:
            threading.excepthook(threading.ExceptHookArgs((*sys.exc_info(), thread)))

    thread.simulated = scheduler.process.start(run, thread)


def _is_alive(thread):
    return hasattr(thread, "simulated") and not thread.simulated.has_ended


def _join(thread, timeout=None):
    if _is_alive(thread):
        thread.simulated.ended.wait(timeout)


def _current_thread():
    return (scheduler.thread and scheduler.thread.public) or threading.main_thread()


def install():
    """From now on, no real thread can be started."""
    threading.Lock = threading._allocate_lock = Lock
    threading.RLock, threading.Condition, threading.Event = RLock, Condition, Event
    threading.Thread.start, threading.Thread.join, threading.Thread.is_alive = _start, _join, _is_alive
    threading.current_thread = _current_thread
    queue.SimpleQueue = SimpleQueue
