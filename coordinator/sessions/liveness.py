"""Watches the owners' group in a thread of its own, because describing it waits for every broker."""

from __future__ import annotations

import threading
import time

from coordinator.sessions.membership import Absences, processes_of
from coordinator.sessions.ownership import Process
from kafkaio.groups.members import GroupDescriber

_INTERVAL = 3.0  # seconds; with the query's timeout, less than an outage must last to expire a session
_SOON = 0.3  # seconds, while somebody waits for the result


class Liveness:
    """Which gateways are alive, and which are lost. Any thread may use it."""

    def __init__(self, describer: GroupDescriber, me: Process) -> None:
        self.living: frozenset[str] | None = None
        """The node ids in the group as last seen; None until this gateway has joined."""
        self.joined = threading.Event()
        """Set once this gateway is a member."""
        self.holders: frozenset[Process] = frozenset()
        """The gateways whose loss matters; the owner sets it."""
        self._describer, self._me = describer, me
        self._absences = Absences(me)
        self._lost: set[Process] = set()
        self._wanted, self._stopping = threading.Event(), threading.Event()
        self._thread = threading.Thread(target=self._run, name="liveness", daemon=True)

    @property
    def is_anybody_absent(self) -> bool:
        """Whether a loss may be reported soon."""
        return self._absences.is_anybody_absent

    def start(self) -> None:
        """Start watching."""
        self._thread.start()

    def stop(self) -> None:
        """Stop watching. Blocks."""
        self._stopping.set()
        self._wanted.set()
        if self._thread.is_alive():
            self._thread.join()

    def look_soon(self) -> None:
        """Describe the group without waiting for the interval."""
        self._wanted.set()

    def disturbed(self) -> None:
        """This gateway's own session has expired."""
        self._absences.disturbed(time.monotonic())
        self._lost = set()

    def take_lost(self) -> set[Process]:
        """The losses that the latest look found. Every look reports them again while they are `holders`."""
        lost, self._lost = self._lost, set()
        return lost

    def _run(self) -> None:
        while not self._stopping.is_set():
            self._wanted.clear()
            holders = self.holders  # first: a gateway that joins during the query must not count as absent
            group = self._describer.describe()
            self._lost = self._absences.judge(group, holders, time.monotonic())
            members = processes_of(group)
            if self._me in members:
                self.living = frozenset(node for node, _ in members)
                self.joined.set()
            if not self._stopping.wait(_SOON) and self._me in members and not self.is_anybody_absent:
                self._wanted.wait(_INTERVAL - _SOON)
        self._describer.close()
