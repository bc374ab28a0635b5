"""An outbound message that all receivers share, encoded once per variant.

A QoS 0 fan-out to 500 subscribers is 500 appends of one ``bytes`` object. Only packets with a topic alias are encoded
per receiver. A large message's payload and properties are never copied, whatever differs between its receivers.
"""

import math
from functools import lru_cache

from edge.mqtt.primitives import encode_topic, encode_variable
from edge.mqtt.properties import NO_PROPERTIES, Properties, content_bytes, encode_property_fields
from edge.mqtt.protocol import PacketType
from sluicemq.formats.mount_points import MountPoint

FrameKey = tuple[int, tuple[int, ...], int | None]
"""Flags (bit 0 RETAIN, bits 1 and 2 QoS, then the two below), subscription identifiers, remaining seconds."""

V5_FLAG = 8
"""The bit of the flags that asks for the MQTT 5.0 form; both versions of MQTT 3 share the other."""
MOUNTED_FLAG = 16
"""The bit that asks for the form that `strip` has prepared."""

SHOWN_TOPIC_CHARACTERS = 200
"""As much of a topic as an operator needs to recognize a message."""
SHARED_BYTES = 4096
"""From this size on, a packet is written in up to four chunks, of which its receivers share the large ones."""

_FIRST_BYTES = [bytes((PacketType.PUBLISH << 4 | flags,)) for flags in range(8)]
_CACHED_TOPICS, _LONGEST_CACHED = 4_096, 128  # topics and their characters: a few MB at most
_cached_topic = lru_cache(_CACHED_TOPICS)(encode_topic)


class SharedTail:
    """What follows a large packet's identifier: the receiver's own properties, then chunks that all receivers share."""

    __slots__ = ("_length", "chunks", "own")

    def __init__(self, own: bytes, *chunks: bytes) -> None:
        self.own = own
        self.chunks = tuple(filter(None, chunks))
        self._length = len(own) + sum(map(len, chunks))

    def __len__(self) -> int:
        return self._length

    def __bytes__(self) -> bytes:
        return b"".join((self.own, *self.chunks))


Parts = tuple[bytes, bytes | SharedTail]
"""A packet before and after its identifier."""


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

    __slots__ = (
        "__weakref__",
        "_fields",
        "_parts",
        "_stripped",
        "expires_at",
        "frames",
        "payload",
        "properties",
        "size",
        "tag",
        "topic",
    )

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
        if properties is not NO_PROPERTIES:
            self.size += content_bytes(properties)
        self._fields: bytes | None = None
        self.frames: dict[int | FrameKey, bytes] = {}
        self._parts: dict[int | FrameKey, Parts] = {}
        self._stripped: OutgoingMessage | None = None

    def strip(self, mount: MountPoint) -> None:
        """Prepare the form for the clients of its topic's tenant. There is only one, so they all share it."""
        if self._stripped is not None:
            return
        properties = self.properties
        if properties.response_topic and (own_response := mount.own_topic(properties.response_topic)):
            properties = properties.changed(response_topic=own_response)
        own_topic = mount.own_topic(self.topic) or ""
        self._stripped = OutgoingMessage(own_topic, self.payload, properties, self.expires_at)

    def drop_content(self) -> None:
        """Free all but the tag and the topic's beginning, once it is written and will not be resent from here."""
        self.topic = self.topic[:SHOWN_TOPIC_CHARACTERS]
        self.payload = b""
        self.size = 0
        self.properties = NO_PROPERTIES
        self._fields = None
        self._parts.clear()
        self._stripped = None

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
            head, tail = self.encode(flags, subscription_ids, remaining)
            frame = self.frames[key] = head + bytes(tail)
        return frame

    def shared_parts(self, flags: int, subscription_ids: tuple[int, ...], remaining: int | None) -> Parts:
        """The QoS 1 or 2 packet, as the bytes before and after its packet identifier. A large message is not copied."""
        key = (flags, subscription_ids, remaining) if subscription_ids or remaining is not None else flags
        parts = self._parts.get(key)
        if parts is None:
            parts = self._parts[key] = self.encode(flags, subscription_ids, remaining)
        return parts

    def encode(
        self,
        flags: int,
        subscription_ids: tuple[int, ...],
        remaining: int | None,
        alias: int = 0,
        with_topic: bool = True,
    ) -> Parts:
        """Like ``shared_parts``, optionally with a topic alias. The result is not cached."""
        if flags & MOUNTED_FLAG and self._stripped is not None:
            return self._stripped.encode(flags, subscription_ids, remaining, alias, with_topic)
        topic = (_cached_topic if len(self.topic) <= _LONGEST_CACHED else encode_topic)(self.topic)
        if not with_topic:
            topic = b"\0\0"
        tail: bytes | SharedTail = self.payload
        if self.size >= SHARED_BYTES:
            tail = self._shared_tail(flags, subscription_ids, remaining, alias)
            if len(topic) + len(tail) < SHARED_BYTES:
                tail = bytes(tail)
        elif flags & V5_FLAG:
            tail = self._encode_properties(subscription_ids, remaining, alias) + self.payload
        length = len(topic) + len(tail) + (2 if flags & 6 else 0)
        return _FIRST_BYTES[flags & 7] + encode_variable(length) + topic, tail

    def _shared_tail(
        self, flags: int, subscription_ids: tuple[int, ...], remaining: int | None, alias: int
    ) -> SharedTail:
        if not flags & V5_FLAG:
            return SharedTail(b"", self.payload)
        if self._fields is None:
            common = self.properties.changed(
                topic_alias=None, subscription_identifiers=(), message_expiry_interval=None
            )
            self._fields = encode_property_fields(common, PacketType.PUBLISH)
        own = self._for_receiver(NO_PROPERTIES, subscription_ids, remaining, alias)
        fields = encode_property_fields(own, PacketType.PUBLISH)
        return SharedTail(
            encode_variable(len(fields) + len(self._fields)) + fields, self._fields, self.payload
        )

    def _encode_properties(
        self, subscription_ids: tuple[int, ...], remaining: int | None, alias: int
    ) -> bytes:
        properties = self.properties
        if properties is NO_PROPERTIES and not subscription_ids and remaining is None and not alias:
            return b"\0"
        has_own = properties.topic_alias or properties.subscription_identifiers
        if has_own or alias or subscription_ids or self.expires_at is not None:
            properties = self._for_receiver(properties, subscription_ids, remaining, alias)
        fields = encode_property_fields(properties, PacketType.PUBLISH)
        return encode_variable(len(fields)) + fields

    def _for_receiver(
        self, properties: Properties, subscription_ids: tuple[int, ...], remaining: int | None, alias: int
    ) -> Properties:
        expiry = self.properties.message_expiry_interval if self.expires_at is None else remaining
        return properties.changed(
            topic_alias=alias or None,  # never the publisher's [MQTT-3.3.2-7], never 0 [MQTT-3.3.2-8]
            subscription_identifiers=subscription_ids,  # [MQTT-3.3.4-3]
            message_expiry_interval=expiry,
        )
