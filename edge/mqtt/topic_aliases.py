"""Outbound topic aliases (section 3.3.2.3.4).

A connection's first topics get the aliases and keep them. Other topics use the encoding that all receivers share, and
one-off topics cannot churn the table. A packet with both topic and alias defines the alias, so every packet encoded
here must be sent, in order.
"""

from edge.mqtt.message import OutgoingMessage, Parts

_ALIAS_BYTES = 3
"""The size of the property. An alias saves nothing for a topic of up to this length."""
_LONGEST_TOPIC = 1_024
"""A connection keeps its aliases' topics, so longer ones get none (I24)."""


class SentAliases:
    """The outbound aliases of one connection.

    Args:
        maximum: The highest alias, at most the client's Topic Alias Maximum [MQTT-3.3.2-11].
    """

    __slots__ = ("_aliases", "_maximum")

    def __init__(self, maximum: int) -> None:
        self._maximum = maximum
        self._aliases: dict[str, int] = {}

    def parts(
        self,
        message: OutgoingMessage,
        flags: int,
        subscription_ids: tuple[int, ...],
        remaining: int | None,
        maximum_packet_size: int,
    ) -> tuple[bytes, bytes] | None:
        """The packet as ``OutgoingMessage.shared_parts`` gives it, with an alias; send it next.

        Args:
            message: The message, which must fit the size limit without an alias.
            flags: As in ``FrameKey``.
            subscription_ids: Those of the receiver's matching subscriptions.
            remaining: The result of ``message.remaining()``.
            maximum_packet_size: The receiver's Maximum Packet Size.

        Returns:
            The two parts; None when the message is to be sent without an alias.
        """
        parts = self.shared_parts(message, flags, subscription_ids, remaining, maximum_packet_size)
        return None if parts is None else (parts[0], bytes(parts[1]))

    def shared_parts(
        self,
        message: OutgoingMessage,
        flags: int,
        subscription_ids: tuple[int, ...],
        remaining: int | None,
        maximum_packet_size: int,
    ) -> Parts | None:
        """Like ``parts``, without copying a large message."""
        aliases = self._aliases
        topic = message.topic
        alias = aliases.get(topic)
        if alias is not None:
            return message.encode(flags, subscription_ids, remaining, alias, with_topic=False)
        if len(aliases) >= self._maximum or not _ALIAS_BYTES < len(topic.encode()) <= _LONGEST_TOPIC:
            return None
        alias = len(aliases) + 1
        head, tail = message.encode(flags, subscription_ids, remaining, alias, with_topic=True)
        if len(head) + len(tail) + 2 > maximum_packet_size:
            return None
        aliases[topic] = alias
        return head, tail
