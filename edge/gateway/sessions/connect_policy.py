"""What a node decides about a CONNECT without asking the session owner."""

import logging
import uuid

from edge.gateway.connections.connection import Connection
from edge.gateway.connections.session_handle import SessionHandle
from edge.gateway.context import EdgeContext
from edge.gateway.publish.admission import will_rejection
from edge.gateway.publish.rewriting import TOO_LONG, mounted
from edge.gateway.sessions.wills import is_oversize, stored_will
from edge.mqtt.packets import Connect, Publish
from edge.mqtt.reason_codes import ReasonCode
from sluicemq.contracts.integration_session import CONNECT_PROPERTY
from sluicemq.contracts.publish_record import connection_headers
from sluicemq.contracts.session_event import APPLICATION
from sluicemq.contracts.shared_record import MEMBER_QUEUE_PREFIX
from sluicemq.formats.mount_points import TENANT_ID_PREFIX, is_too_long
from sluicemq.formats.system_topics import is_bridge_state
from sluicemq.formats.topics import SHARE_PREFIX

log = logging.getLogger(__name__)


class ConnectPolicy:
    """Checks the client id and the will, and determines the client type and the session expiry."""

    def __init__(self, context: EdgeContext) -> None:
        config = context.config
        self._node = config.node
        self._context = context
        self._types = config.client_types
        self._longest = config.longest_sessions

    def apply(self, connection: Connection, packet: Connect) -> SessionHandle | ReasonCode:
        """Set the connection's client id, headers and will. Returns its handle, or why it is rejected."""
        will = _will(connection, packet)
        if (reason := _rejection(connection, packet, will)) is not None:
            return reason
        if will is not None and connection.mount is not None:
            will = mounted(will, connection.mount)
            if will is None:
                connection.core.end_detail = f"its will's topic is {TOO_LONG}"
                return ReasonCode.TOPIC_NAME_INVALID
        # Authentication may have assigned or mounted the id already. [MQTT-3.1.3-6]
        connection.client_id = connection.client_id or packet.client_id or f"auto-{uuid.uuid4().hex}"
        connection.headers = connection_headers(connection.client_id, self._node, packet.version)
        connection.will = None if will is None else stored_will(will, connection.headers)
        if connection.will is not None and is_oversize(connection.will):
            log.warning("Rejected client %r: its will's properties are too large", connection.client_id[:80])
            return ReasonCode.PACKET_TOO_LARGE
        return self._handle(connection, packet)

    def _handle(self, connection: Connection, packet: Connect) -> SessionHandle | ReasonCode:
        client_id = connection.client_id
        proven = connection.client_type
        if is_integration := CONNECT_PROPERTY in packet.properties.user_properties:
            proven = proven or APPLICATION
        types = self._types if proven is None else self._types.proven(proven)
        own_id = packet.client_id or connection.own_id
        can_keep = self._context.has_store and types.can_keep(own_id)
        if is_integration and connection.mount is not None:
            connection.core.end_detail = "an integration cannot have a mount point: give it prefixed filters"
            return ReasonCode.NOT_AUTHORIZED
        if is_integration and not (can_keep and proven == APPLICATION):
            # As a DEVICE it would lose its queue now, and the oldest messages of each later outage.
            return ReasonCode.IMPLEMENTATION_SPECIFIC_ERROR
        if not self._context.has_store and self._longest.of_connect(packet):
            self._note_not_kept(client_id)
        expiry = self._longest.of_connect(packet) if can_keep else 0
        return SessionHandle(
            client_id,
            types.of(own_id),
            clean_start=packet.clean_start,
            is_assigned=not packet.client_id,
            expiry=expiry,
            requested_expiry=packet.properties.session_expiry_interval,
            max_expiry=self._longest.named,
            is_persistent=expiry > 0,
            warning="" if is_integration else types.warning(own_id, expiry > 0),
            is_integration=is_integration,
        )

    def _note_not_kept(self, client_id: str) -> None:
        counters = self._context.counters
        if not counters.sessions_not_kept:
            log.warning(
                "Client %r asks for a persistent session, but the cluster has no session store, so nothing is queued"
                " for offline clients: set SLUICEMQ_STORE. Further such clients are only counted",
                client_id[:80],
            )
        counters.sessions_not_kept += 1


def _will(connection: Connection, packet: Connect) -> Publish | None:
    will = packet.will
    if will is None:
        return None
    if is_bridge_state(will.topic, packet.client_id) and not _may_publish(connection, will.topic):
        return None  # Bridges set this will by default; rules that omit it must not lock them out.
    return Publish(will.topic, will.payload, will.qos, will.retain, properties=will.properties)


def _rejection(connection: Connection, packet: Connect, will: Publish | None) -> ReasonCode | None:
    if packet.properties.authentication_method is not None and connection.authentication_data is None:
        return ReasonCode.BAD_AUTHENTICATION_METHOD  # [MQTT-4.12.0-1]
    # Share groups' messages have such keys.
    if packet.client_id.startswith((SHARE_PREFIX, MEMBER_QUEUE_PREFIX)):
        return ReasonCode.CLIENT_IDENTIFIER_NOT_VALID
    if connection.mount is None and packet.client_id.startswith(TENANT_ID_PREFIX):
        connection.core.end_detail = f"client ids that begin with {TENANT_ID_PREFIX} are those of tenants"
        return ReasonCode.CLIENT_IDENTIFIER_NOT_VALID
    if connection.mount is not None and is_too_long(connection.client_id):
        connection.core.end_detail = f"its client id is {TOO_LONG}"
        return ReasonCode.CLIENT_IDENTIFIER_NOT_VALID
    if will is None:
        return None
    if not _may_publish(connection, will.topic):
        return ReasonCode.NOT_AUTHORIZED
    return None if is_bridge_state(will.topic, packet.client_id) else will_rejection(will)


def _may_publish(connection: Connection, topic: str) -> bool:
    return connection.permissions is None or connection.permissions.publish(topic) is not None
