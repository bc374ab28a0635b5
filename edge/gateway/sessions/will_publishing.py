"""Publishes wills on a node with its own coordinator. A remote edge leaves all wills to the session owners.

`WillBegun` is durable before the will is written, so that after a crash the owner knows which wills to look for in
`tbmq.msg.all`, and from what time (I8).
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from contracts.link.port import Done, Result
from contracts.publish_record import QOS_HEADERS, RETAIN_HEADERS, property_headers
from contracts.record_sizes import ENVELOPE_BYTES, record_bytes
from contracts.session_event import SessionEvent, WillBegun
from contracts.wall_clock import epoch_ms
from contracts.will_record import Will
from edge.gateway.connections.connection import Connection
from edge.gateway.publish.headers import message_properties
from edge.mqtt.packets import Publish
from sluicemq.formats.message_topics import MAX_PACKET_BYTES


class WillPublishing:
    """A node that may have been declared lost leaves the will to the owner instead."""

    def __init__(
        self,
        send: Callable[[str, SessionEvent, Done], None],
        submit: Callable[[Connection, Publish], None],
        check: Callable[[], None],
    ) -> None:
        """Args: `send` appends a session event, `submit` publishes, and `check` is the stall watchdog's."""
        self._send = send
        self._submit = submit
        self._check = check

    def publish(self, connection: Connection, will: Publish, submitted: Callable[[], None]) -> None:
        """Publish a will; call back once it is submitted, or left to the owner."""
        self._check()
        if connection.handle is None or connection.is_given_up:
            connection.is_will_left = True
            submitted()
            return

        def announced(result: Result) -> None:
            self._check()
            if connection.is_given_up or result.error is not None:
                connection.is_will_left = True
            else:
                self._submit(connection, will)
            submitted()

        begun = WillBegun(connection.handle.id, epoch_ms())
        self._send(connection.client_id, begun, announced)


def will_of(connection: Connection) -> Will | None:
    """A connection's will as its owner stores it."""
    will = connection.will
    if will is None:
        return None
    # Its expiry begins to run when it is published.
    properties = property_headers(replace(message_properties(will.properties), published_at_ms=None))
    headers = (*connection.headers, QOS_HEADERS[will.qos], RETAIN_HEADERS[will.retain], *properties)
    return Will(will.topic, will.payload, headers, will.properties.will_delay_interval or 0)


def is_oversize(will: Will) -> bool:
    """Whether a will is too large for the session topics, which do not grow with the packet limit."""
    return record_bytes(will.topic.encode(), will.payload, will.headers) > MAX_PACKET_BYTES + ENVELOPE_BYTES
