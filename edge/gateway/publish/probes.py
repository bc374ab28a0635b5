"""Probes on demand. A probe's answer shows that the downlink has delivered everything published before it."""

from __future__ import annotations

from contracts.link.port import Link
from contracts.link.publishing import ProbeAnswered, ProbeSent, SendProbe
from contracts.probe_record import ProbeAnswer


class Probes:
    """Keeps at most one request in flight."""

    def __init__(self, link: Link) -> None:
        self._link = link
        self._is_in_flight = self._is_wanted = False

    def request(self) -> None:
        """Have a probe appended after this call."""
        self._is_wanted = self._is_in_flight
        if not self._is_in_flight:
            self._is_in_flight = True
            self._link.ask(SendProbe(), self._sent)

    def answered(self, answer: ProbeAnswer) -> None:
        """Handle an answer from the downlink, which a coordinator in this process does not read itself."""
        if not self._link.is_remote:
            self._link.send(ProbeAnswered(answer))

    def _sent(self, _answer: ProbeSent) -> None:
        self._is_in_flight = False
        if self._is_wanted:
            self.request()
