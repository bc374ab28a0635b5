"""Monitoring loads: a Prometheus-style scrape of every component each second, and an open console.

An observer's processes exist for the whole run but do no work, not even following Kafka, outside its turns. To add
one, extend `OBSERVERS`.
"""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import threading
import time
import urllib.request
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, suppress
from typing import Protocol

import psutil

from admin.stack.embedded import Stack
from bench.load.process import ROOT, LoadError
from bench.processes import tree
from identity.database import open_database
from identity.roles import UserRole
from identity.users import Users

SECONDS_BETWEEN = 1.0
_TIMEOUT_SECONDS = 30.0
_SECONDS_TO_ANSWER, _SECONDS_TO_LEAVE = 240.0, 30.0
"""Browser timeouts; its startup takes most of a minute on a busy machine."""
_USER, _PASSWORD = "bench", "a-long-password"
LEAST_DRAWN = 2
"""The minimum chart redraws per turn. There are four charts, and each turn starts with a refresh."""
BROWSER = "browser"
ADMINISTRATION = "admin"


class Observer(Protocol):
    """A monitoring load that can be switched on and off."""

    processes: Mapping[str, int]
    """The observer's own processes, for CPU measurement."""

    def begin(self) -> None:
        """Start a turn."""

    def look(self) -> None:
        """Called about twice a second in its turn."""

    def end(self) -> None:
        """End the turn."""


class Scraper:
    """Scrapes every component's metrics once a second."""

    def __init__(self, stack: Stack) -> None:
        self._urls = list(stack.metrics.values())
        self._due_at = 0.0
        self.processes: Mapping[str, int] = {}
        self.scrapes = 0
        """Completed scrapes."""

    def begin(self) -> None:
        """Scrape at once."""
        self._due_at = 0.0

    def look(self) -> None:
        """Scrape, if it is time."""
        now = time.monotonic()
        if now < self._due_at:
            return
        self._due_at = now + SECONDS_BETWEEN
        for url in self._urls:
            request = urllib.request.Request(url, headers={"Accept-Encoding": "gzip"})  # noqa: S310 - our own, on loopback
            with urllib.request.urlopen(request, timeout=_TIMEOUT_SECONDS) as answer:  # noqa: S310  # nosec B310
                answer.read()
            self.scrapes += 1

    def end(self) -> None:
        """Do nothing: only `look` scrapes."""


@contextmanager
def scraping(stack: Stack) -> Iterator[Scraper]:
    """Yield a scraper; raises `RuntimeError` afterwards if it never scraped."""
    scraper = Scraper(stack)
    yield scraper
    if not scraper.scrapes:
        raise RuntimeError("no component of the stack was scraped")


class Console:
    """A process of `sluicemq admin`, and a browser that shows the overview with its charts; stopped between turns."""

    def __init__(self, stack: Stack, visitor: subprocess.Popen[str]) -> None:
        self._stack, self._visitor = stack, visitor
        browser = {f"{BROWSER} {pid}": pid for pid in tree(visitor.pid)}
        self.processes: Mapping[str, int] = {ADMINISTRATION: stack.pid(ADMINISTRATION), **browser}
        self.turns = 0
        """Turns so far."""

    def begin(self) -> None:
        """Resume both. They immediately process the pending gateway reports and one overdue refresh."""
        self.turns += 1
        self._stack.resume(ADMINISTRATION)
        self._signal(signal.SIGCONT)

    def look(self) -> None:
        """Do nothing: the page refreshes itself."""

    def end(self) -> None:
        """Pause both."""
        self._signal(signal.SIGSTOP)
        self._stack.pause(ADMINISTRATION)

    def _signal(self, number: signal.Signals) -> None:
        with suppress(psutil.NoSuchProcess, ProcessLookupError):  # `_ask` reports a browser that has exited
            for pid in tree(self._visitor.pid):
                os.kill(pid, number)


@contextmanager
def console_open(stack: Stack) -> Iterator[Console]:
    """Open the console's overview in a browser.

    Raises:
        LoadError: The browser failed or timed out.
        RuntimeError: The charts did not update, so the measurement is invalid.
    """
    if stack.administration is None:
        raise RuntimeError("the stack has no admin server")
    database = open_database(stack.administration.database)
    try:
        users = Users(database)
        if not users.count():
            users.add(_USER, _PASSWORD, UserRole.ADMINISTRATOR)
    finally:
        database.close()
    command = [sys.executable, "-m", "bench.visitor", stack.administration.url, _USER]
    with subprocess.Popen(
        command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, cwd=ROOT
    ) as visitor:
        console = None
        try:
            _ask(visitor, _PASSWORD)
            drawn = _ask(visitor)
            console = Console(stack, visitor)
            console.end()
            yield console
            console.begin()
            if _ask(visitor) - drawn < LEAST_DRAWN * (console.turns - 1):
                raise RuntimeError("the console's charts did not update")
        finally:
            if console is not None:
                console.begin()
            _close(visitor)


def _close(visitor: subprocess.Popen[str]) -> None:
    """Close the browser, and kill it if it does not respond."""
    try:
        visitor.communicate(timeout=_SECONDS_TO_LEAVE)  # which closes its input
    except subprocess.TimeoutExpired:
        _kill(visitor)


def _kill(visitor: subprocess.Popen[str]) -> None:
    with suppress(psutil.NoSuchProcess, ProcessLookupError):
        for pid in tree(visitor.pid):
            os.kill(pid, signal.SIGKILL)


def _ask(visitor: subprocess.Popen[str], said: str = "") -> int:
    """Send a line to the browser process, and return its count of chart redraws."""
    assert visitor.stdin is not None  # noqa: S101 - pipes were asked for
    assert visitor.stdout is not None  # noqa: S101
    # Killing a hung browser unblocks the read.
    watchdog = threading.Timer(_SECONDS_TO_ANSWER, _kill, [visitor])
    watchdog.start()
    try:
        with suppress(BrokenPipeError):  # reported below
            visitor.stdin.write(said + "\n")
            visitor.stdin.flush()
        line = visitor.stdout.readline()
    finally:
        watchdog.cancel()
    if not line:
        raise LoadError("the browser exited or is unresponsive; see its standard error")
    return int(json.loads(line)["drawn"])


SCRAPE, CONSOLE = "a scrape every second", "an open console"
OBSERVERS: dict[str, Callable[[Stack], AbstractContextManager[Observer]]] = {
    SCRAPE: scraping,
    CONSOLE: console_open,
}
