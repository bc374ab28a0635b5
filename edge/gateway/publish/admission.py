"""Decides which publishes and wills a client may send."""

import asyncio

from edge.gateway.connections.connection import Connection
from edge.gateway.limits.rate import take
from edge.gateway.publish.ingress import Ingress
from edge.gateway.publish.rewriting import TOO_LONG, certificate_of, mounted
from edge.mqtt.packets import Publish
from edge.mqtt.protocol import ProtocolVersion
from edge.mqtt.reason_codes import ReasonCode
from edge.mqtt.states import State
from sluicemq.contracts.delayed_record import parse_delayed
from sluicemq.formats.errors import TopicError
from sluicemq.formats.system_topics import is_bridge_state, is_system_topic
from sluicemq.formats.topics import DELAYED_PREFIX, EXCLUSIVE_PREFIX
from sluicemq.telemetry.counters import Counters
from sluicemq.telemetry.disk_reserve import DiskReserve
lazy from sluicemq.identity.rules import Permissions


class Admission:
    """Passes a publish to the ingress, or counts and rejects it."""

    def __init__(
        self,
        ingress: Ingress,
        counters: Counters,
        *,
        may_delay: bool,
        reserve: DiskReserve | None,
        is_sparkplug_aware: bool = False,
    ) -> None:
        self._is_sparkplug_aware = is_sparkplug_aware
        self._reserve = reserve
        self._may_delay = may_delay
        self._ingress = ingress
        self._counters = counters
        self._loop = asyncio.get_running_loop()

    def publish(self, connection: Connection, packet: Publish) -> None:
        """Handle a PUBLISH. Every check applies to the topic as the client has written it."""
        if connection.incoming and not self._is_within_rate(connection, packet):
            return
        if (
            (permissions := connection.permissions) is not None
            and packet.topic not in permissions.published
            and not self._is_permitted(connection, permissions, packet)
        ):
            return
        if self._reserve is not None and self._reserve.is_reached():
            self._counters.drop("disk_refused", connection.client_id)
            (self._deny if packet.qos else self._ingress.reject)(
                connection, packet, ReasonCode.QUOTA_EXCEEDED
            )
        elif packet.topic[:1] == "$":
            self._publish_reserved(connection, packet)
        elif connection.mount is None and not self._is_sparkplug_aware:
            self._ingress.submit(connection, packet)
        else:
            # The certificate goes first, so that it is not dated after the data that follows the birth.
            if self._is_sparkplug_aware and (certificate := certificate_of(packet)):
                self._submit(connection, certificate)
            self._submit(connection, packet)

    def _publish_reserved(self, connection: Connection, packet: Publish) -> None:
        if not self._may_delay and packet.topic.startswith(DELAYED_PREFIX):
            self._counters.drop("delayed_refused", connection.client_id)
            self._deny(connection, packet, ReasonCode.TOPIC_NAME_INVALID)
        elif (reason := self._check_reserved(connection, packet.topic)) is not None:
            self._deny(connection, packet, reason)
        else:
            self._submit(connection, packet)

    def _submit(self, connection: Connection, packet: Publish) -> None:
        in_cluster = packet if connection.mount is None else mounted(packet, connection.mount)
        if in_cluster is None:
            self._counters.drop("refused_publishes", connection.client_id)
            self._deny(connection, packet, ReasonCode.TOPIC_NAME_INVALID, TOO_LONG)
        else:
            self._ingress.submit(connection, in_cluster)

    def _is_permitted(self, connection: Connection, permissions: Permissions, packet: Publish) -> bool:
        if connection.core.state is State.CLOSED:
            return False  # an earlier packet ended the connection
        if permissions.publish(packet.topic) is not None:
            return True
        self._counters.drop("unauthorized_publishes", connection.client_id)
        if _is_bridge_notice(packet, connection.own_id):
            self._ingress.ignore(connection, packet, ReasonCode.NOT_AUTHORIZED)
        else:
            self._deny(connection, packet, ReasonCode.NOT_AUTHORIZED)
        return False

    def _is_within_rate(self, connection: Connection, packet: Publish) -> bool:
        if connection.core.state is State.CLOSED:
            return False
        if take(connection.incoming, self._loop.time()):
            return True
        self._counters.drop("publishes_over_rate", connection.client_id)
        self._deny(connection, packet, ReasonCode.QUOTA_EXCEEDED)
        return False

    def _deny(self, connection: Connection, packet: Publish, reason: ReasonCode, why: str = "") -> None:
        if connection.core.version is ProtocolVersion.V5:
            self._ingress.reject(connection, packet, reason, why)
        else:
            # MQTT 3 has no negative acknowledgement [MQTT-3.3.5-2].
            self._ingress.note_refusal(connection, packet, reason, why)
            connection.disconnect(reason)
            if connection.permissions is not None:
                connection.permissions.published.clear()  # or pipelined publishes would skip the check

    def _check_reserved(self, connection: Connection, topic: str) -> ReasonCode | None:
        if topic.startswith(DELAYED_PREFIX):
            try:
                parse_delayed(topic)
            except TopicError:
                self._counters.drop("delayed_refused", connection.client_id)
                return ReasonCode.TOPIC_NAME_INVALID
            return None
        reason = None if is_bridge_state(topic, connection.own_id) else _forbidden(topic)
        if reason is not None:
            self._counters.drop("forbidden_publishes", connection.client_id)
        return reason


def will_rejection(will: Publish) -> ReasonCode | None:
    """Why a will is rejected, or None. A will is delayed by its Will Delay Interval, not by `$delayed/`."""
    return ReasonCode.TOPIC_NAME_INVALID if will.topic.startswith(DELAYED_PREFIX) else _forbidden(will.topic)


def _is_bridge_notice(packet: Publish, client_id: str) -> bool:
    """Whether a Mosquitto bridge only says that it is connected, or no longer is.

    It does so by default after each CONNECT, so closing the connection for it would lock the bridge out for good.
    """
    return packet.payload in (b"0", b"1") and is_bridge_state(packet.topic, client_id)


def _forbidden(topic: str) -> ReasonCode | None:
    """Why clients may not publish to a topic; None when they may."""
    if is_system_topic(topic):
        return ReasonCode.NOT_AUTHORIZED
    if topic.startswith(EXCLUSIVE_PREFIX):  # subscriptions under this prefix are only claims
        return ReasonCode.TOPIC_NAME_INVALID
    return None
