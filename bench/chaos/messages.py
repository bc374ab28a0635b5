"""What the publishers sent, through which nodes, and who acknowledged it. Times are seconds since the run began."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

_PAYLOAD_BYTES = 68


@dataclass(slots=True)
class Message:
    """One published message."""

    topic: str
    number: int
    qos: int
    sent_at: float
    sent_through: list[str]
    """The node of each connection that carried it: more than one if the publisher had to resend it."""
    acknowledged_at: float | None = None
    spooled_by: str | None = None
    """The node that acknowledged it, if that one does so from its spool."""
    delivered_at: float | None = None
    """When the first subscriber received it."""

    def __str__(self) -> str:
        return f"{self.topic}#{self.number}"

    @property
    def payload(self) -> bytes:
        """Contains the message's name, so that one search finds it in the timeline and in Kafka."""
        return f" {self} ".encode().ljust(_PAYLOAD_BYTES, b".")

    @property
    def max_copies(self) -> int:
        """How often the broker may publish it. A resent QoS 1 PUBLISH is a new message [MQTT-4.3.2-5]."""
        return len(self.sent_through) if self.qos == 1 else 1

    def may_follow(self, later: Message) -> bool:
        """Whether a later message may arrive first: the publisher left this one in a spool and moved on."""
        return self.spooled_by is not None and any(node != self.spooled_by for node in later.sent_through)


Published = Mapping[str, list[Message]]
"""Each topic's messages, indexed by number."""


def number_of(published: Published, topic: str, payload: bytes) -> int:
    """The number of a received message, or -1 if nobody published this payload on this topic."""
    digits = payload.partition(b"#")[2].partition(b" ")[0]
    number, messages = int(digits) if digits.isdigit() else -1, published.get(topic, [])
    return number if 0 <= number < len(messages) and messages[number].payload == payload else -1
