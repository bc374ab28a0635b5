"""Resumes a granted session before CONNACK, and detaches it when the connection ends."""

from collections.abc import Callable, Sequence
from functools import partial

from edge.gateway.connections.connection import Connection
from edge.gateway.delivery.applications.applications import Applications
from edge.gateway.delivery.applications.feed import Start
from edge.gateway.delivery.devices.devices import Devices
from edge.gateway.subscriptions.node_subscriptions import NodeSubscriptions
from edge.gateway.subscriptions.writer import PendingWrites
from edge.mqtt.inflight import Inbound, Session
from edge.mqtt.limits import ServerLimits
from edge.mqtt.states import State
from sluicemq.contracts.session_event import APPLICATION, Granted
from sluicemq.contracts.shared_record import is_group


class PersistentSessions:
    """The interface between sessions and delivery. A connection may close between any two steps of `resume`."""

    def __init__(
        self,
        subscribing: NodeSubscriptions,
        devices: Devices | None,
        applications: Applications,
        limits: ServerLimits,
    ) -> None:
        """`devices` is None if the cluster has no store."""
        self._subscribing = subscribing
        self.leave = subscribing.leave
        self._limits = limits
        self._devices = devices
        self._applications = applications

    def resume(
        self, connection: Connection, granted: Granted, accept: Callable[[Session | None], None]
    ) -> None:
        """Restore a session, then call back, now or later, with its inbound QoS 2 state."""
        devices = self._devices
        handle = connection.handle
        ready = partial(accept, self._inbound(granted.inbound))
        if devices is None or handle is None or not handle.is_persistent:
            self._subscribing.resume(connection, granted, ready)
        elif not _is_open(connection):
            return
        elif handle.client_type == APPLICATION:
            self._resume_application(connection, granted, ready)
        else:
            self._resume_device(devices, connection, granted, ready)

    def detach(self, connection: Connection, settled: Callable[[], None]) -> Sequence[int] | None:
        """Stop a connection's feed, and call back when its acknowledgements are written.

        Returns:
            The offsets that were sent and not acknowledged; None if the session's earlier list still applies.
        """
        feeds = self._feeds(connection)
        if feeds is None:
            settled()
            return None
        return feeds.detach(connection, settled)

    def _resume_device(
        self, devices: Devices, connection: Connection, granted: Granted, accept: Callable[[], None]
    ) -> None:
        sent = None if granted.is_sent_unknown else granted.sent

        def attach() -> None:
            # Before CONNACK, because pipelined packets may end the connection at once.
            devices.attach(connection, sent)
            accept()

        devices.open(connection, sent if _has_used_qos_2(granted) else ())
        then = partial(devices.when_confirmed, connection, attach) if granted.session_present else attach
        self._resume_subscriptions(connection, granted, then)

    def _resume_application(
        self, connection: Connection, granted: Granted, accept: Callable[[], None]
    ) -> None:
        # A share group writes to its members' topics, and a session without progress begins at its topic's end.
        needs_topic = granted.application is None or any(
            is_group(subscription.filter) for subscription in granted.subscriptions
        )
        starts: list[Start] = []

        def attach() -> None:
            self._applications.attach(connection, starts[0])
            accept()

        def opened(start: Start) -> None:
            starts.append(start)
            if needs_topic:
                self._resume_subscriptions(connection, granted, attach)
            else:
                both.done()

        both = PendingWrites(attach)
        self._applications.resume(connection, granted, opened)
        if not needs_topic:
            self._resume_subscriptions(connection, granted, both.add())

    def _resume_subscriptions(
        self, connection: Connection, granted: Granted, then: Callable[[], None]
    ) -> None:
        if _is_open(connection):
            connection.is_persistent = True
            self._subscribing.resume(connection, granted, lambda: then() if _is_open(connection) else None)

    def _inbound(self, packet_ids: Sequence[int]) -> Session | None:
        """The core's state for the exchanges that await their PUBREL."""
        if not packet_ids:
            return None
        session = Session(self._limits.maximum_queued, self._limits.maximum_queued_bytes)
        for packet_id in packet_ids:
            session.inbound.put(packet_id, Inbound.QOS_2_CONFIRMED)
        return session

    def _feeds(self, connection: Connection) -> Devices | Applications | None:
        handle = connection.handle
        if handle is not None and handle.is_persistent and handle.client_type == APPLICATION:
            return self._applications
        return self._devices


def _has_used_qos_2(granted: Granted) -> bool:
    """Only such a client is sure to answer a PUBREL."""
    earlier = (
        subscription
        for change in (granted.history.changes if granted.history else ())
        for subscription in change.before
    )
    subscriptions = (*granted.subscriptions, *earlier)
    return bool(granted.announced) or any(subscription.qos == 2 for subscription in subscriptions)


def _is_open(connection: Connection) -> bool:
    return connection.core.state is not State.CLOSED
