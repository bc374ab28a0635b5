"""An outbound message that all receivers share, encoded once per variant.

A QoS 0 fan-out to 500 subscribers is 500 appends of one ``bytes`` object. Only packets with a topic alias are encoded
per receiver.
"""

import math
from functools import lru_cache

from edge.mqtt.primitives import encode_topic, encode_variable
from edge.mqtt.properties import NO_PROPERTIES, Properties, encode_property_fields
from edge.mqtt.protocol import PacketType

FrameKey = tuple[int, tuple[int, ...], int | None]
"""Flags (bit 0 RETAIN, bits 1 and 2 QoS, bit 3 for MQTT 5.0), subscription identifiers, remaining seconds."""

V5_FLAG = 8
"""The bit of the flags that asks for the MQTT 5.0 form; both versions of MQTT 3 share the other."""

_FIRST_BYTES = [bytes((PacketType.PUBLISH << 4 | flags,)) for flags in range(8)]
_CACHED_TOPICS, _LONGEST_CACHED = 4_096, 128  # topics and their characters: a few MB at most
_cached_topic = lru_cache(_CACHED_TOPICS)(encode_topic)


class OutgoingMessage:
    """A message without its per-receiver fields (QoS, RETAIN, subscription identifiers, packet identifier).

    Args:
        topic: The topic name.
        payload: The payload.
        properties: The publisher's properties. Its topic alias and subscription identifiers are ignored, and so is the
            message expiry interval if ``expires_at`` is given.
        expires_at: The expiry time in seconds, on the clock of ``now``. Receivers get the remaining interval
            [MQTT-3.3.2-6].
        tag: An opaque value that is returned with ``DeliveryCompleted``.
    """

    __slots__ = ("_parts", "expires_at", "frames", "payload", "properties", "size", "tag", "topic")

    def __init__(
        self,
        topic: str,
        payload: bytes = b"",
        properties: Properties = NO_PROPERTIES,
        expires_at: float | None = None,
        tag: object = None,
    ) -> None:
        self.topic = topic
        self.payload = payload
        self.properties = properties
        self.expires_at = expires_at
        self.tag = tag
        self.size = len(topic) + len(payload)
        self.frames: dict[int | FrameKey, bytes] = {}
        self._parts: dict[int | FrameKey, tuple[bytes, bytes]] = {}

    def remaining(self, now: float) -> int | None:
        """Seconds left to live, rounded up; 0 when it has expired, None when it never does."""
        if self.expires_at is None:
            return None
        return max(0, math.ceil(self.expires_at - now))

    def frame(
        self, flags: int, subscription_ids: tuple[int, ...] = (), remaining: int | None = None
    ) -> bytes:
        """The whole packet at QoS 0.

        Args:
            flags: As in ``FrameKey``.
            subscription_ids: Those of the receiver's matching subscriptions.
            remaining: The result of ``remaining()``.
        """
        key = (flags, subscription_ids, remaining) if subscription_ids or remaining is not None else flags
        frame = self.frames.get(key)
        if frame is None:
            frame = self.frames[key] = b"".join(self._encode(flags, subscription_ids, remaining))
        return frame

    def parts(
        self, flags: int, subscription_ids: tuple[int, ...] = (), remaining: int | None = None
    ) -> tuple[bytes, bytes]:
        """The QoS 1 or 2 packet, as the bytes before and after its packet identifier."""
        key = (flags, subscription_ids, remaining) if subscription_ids or remaining is not None else flags
        parts = self._parts.get(key)
        if parts is None:
            parts = self._parts[key] = self._encode(flags, subscription_ids, remaining)
        return parts

    def aliased_parts(
        self,
        flags: int,
        subscription_ids: tuple[int, ...],
        remaining: int | None,
        alias: int,
        *,
        with_topic: bool,
    ) -> tuple[bytes, bytes]:
        """Like ``parts``, with a topic alias and optionally the topic. The result is not cached."""
        return self._encode(flags, subscription_ids, remaining, alias, with_topic)

    def _encode(
        self,
        flags: int,
        subscription_ids: tuple[int, ...],
        remaining: int | None,
        alias: int = 0,
        with_topic: bool = True,
    ) -> tuple[bytes, bytes]:
        topic = (_cached_topic if len(self.topic) <= _LONGEST_CACHED else encode_topic)(self.topic)
        if not with_topic:
            topic = b"\0\0"
        tail = self.payload
        if flags & V5_FLAG:
            tail = self._encode_properties(subscription_ids, remaining, alias) + tail
        length = len(topic) + len(tail) + (2 if flags & 6 else 0)
        return _FIRST_BYTES[flags & 7] + encode_variable(length) + topic, tail

    def _encode_properties(
        self, subscription_ids: tuple[int, ...], remaining: int | None, alias: int
    ) -> bytes:
        properties = self.properties
        if properties is NO_PROPERTIES and not subscription_ids and remaining is None and not alias:
            return b"\0"
        has_own = properties.topic_alias or properties.subscription_identifiers
        if has_own or alias or subscription_ids or self.expires_at is not None:
            expiry = properties.message_expiry_interval if self.expires_at is None else remaining
            properties = properties.changed(
                topic_alias=alias or None,  # never the publisher's [MQTT-3.3.2-7], never 0 [MQTT-3.3.2-8]
                subscription_identifiers=subscription_ids,  # [MQTT-3.3.4-3]
                message_expiry_interval=expiry,
            )
        fields = encode_property_fields(properties, PacketType.PUBLISH)
        return encode_variable(len(fields)) + fields
