"""The facade of the publish path."""

from collections.abc import Callable

from edge.gateway.connections.connection import Connection
from edge.gateway.connections.session_events import SessionEvents
from edge.gateway.context import EdgeContext
from edge.gateway.publish.admission import Admission
from edge.gateway.publish.ingress import Ingress
from edge.gateway.tracing.tracing import Tracing
from sluicemq.contracts.link.port import Link, Result
from sluicemq.contracts.link.publishing import ProbeAnswered, ProbeSent, SendProbe
from sluicemq.contracts.probe_record import ProbeAnswer
from sluicemq.contracts.session_event import ExchangesChanged
from sluicemq.telemetry.disk_reserve import DiskReserve
from sluicemq.telemetry.stall_watchdog import StallWatchdog


class Probes:
    """Probes on demand, with at most one request in flight.

    A probe's answer shows that the downlink has delivered everything published before it.
    """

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


class PublishPipeline:
    """A PUBLISH enters at `admission.publish` and a PUBREL at `release`."""

    def __init__(
        self,
        context: EdgeContext,
        on_durable: Callable[[int, int], None],
        tracing: Tracing,
        session_events: SessionEvents,
        watchdog: StallWatchdog,
        reserve: DiskReserve | None = None,
    ) -> None:
        self.reserve = reserve
        self._session_events = session_events
        self._spool = context.spool
        self.probes = Probes(context.link)
        self.ingress = Ingress(context, tracing, watchdog, on_durable, self.probes.request)
        self.admission = Admission(
            self.ingress,
            context.counters,
            may_delay=context.config.delayed_available,
            reserve=reserve,
            is_sparkplug_aware=context.config.sparkplug_aware,
        )

    def probe_answered(self, answer: ProbeAnswer) -> None:
        """Handle an answer from the downlink."""
        self.probes.answered(answer)
        self.ingress.router_lag.answered(answer)

    def release(self, connection: Connection, packet_id: int) -> None:
        """Log a persistent session's PUBREL before PUBCOMP, so that the packet id is free when it is reused (I5)."""

        def logged(result: Result) -> None:
            if result.error is None:
                connection.core.confirm_release(packet_id)
                connection.changed()

        def spooled(result: Result) -> None:
            connection.held_bytes -= 1
            logged(result)
            if connection.settled is not None and not connection.held_bytes:
                connection.settled()

        client_id = connection.client_id
        if self._spool is not None and self._spool.exchanges.is_open(client_id, packet_id):
            connection.held_bytes += 1  # so that the client's next connection waits for it, as for a publish
            self._spool.exchanges.release(client_id, packet_id, spooled)
        else:
            released = ExchangesChanged(connection.id, released=(packet_id,))
            self._session_events.send(client_id, released, logged)
