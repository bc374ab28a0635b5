"""Strategies for choosing the member of a share group that receives a message, under EMQX's names.

Their state is not stored: after an aborted transaction or a takeover, the dispatcher chooses again.
"""

import random
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from functools import cached_property
from hashlib import blake2b
from typing import Protocol, override

from sluicemq.formats.topics import parse_share


class StrategyName(StrEnum):
    """The available strategies."""

    ROUND_ROBIN = "round_robin"
    """Each member in turn, regardless of the publisher."""
    RANDOM = "random"
    """A uniformly random member."""
    HASH_CLIENTID = "hash_clientid"
    """All messages from one publisher go to the same member."""
    HASH_TOPIC = "hash_topic"
    """All messages on one topic go to the same member."""
    STICKY = "sticky"
    """All messages go to one member while it stays connected."""
    LOCAL = "local"
    """A member on the publisher's gateway if there is one, otherwise any member."""


@dataclass(slots=True, unsafe_hash=True)  # not frozen, which would triple the cost of creating one
class Origin:
    """The attributes of a message that a strategy may use."""

    client_id: str = ""
    """The publisher; empty if it is not an MQTT client."""
    topic: str = ""
    node: str = ""
    """The gateway that received it, or empty."""


UNKNOWN = Origin()


class Candidate(Protocol):
    """A member that could get a message."""

    @property
    def client_id(self) -> str:
        """Its client id."""

    @property
    def node(self) -> str:
        """The gateway that it is connected to."""


class Strategy(Protocol):
    """Chooses for one group."""

    def choose[C: Candidate](self, origin: Origin, candidates: Sequence[C], /) -> C:
        """Choose from a non-empty list of candidates."""


class RoundRobin(Strategy):
    """The member after the one chosen last."""

    def __init__(self) -> None:
        self._last = ""
        self._index = 0

    @override
    def choose[C: Candidate](self, _origin: Origin, candidates: Sequence[C], /) -> C:
        index = self._index
        if index >= len(candidates) or candidates[index].client_id != self._last:
            index = next(
                (n for n, candidate in enumerate(candidates) if candidate.client_id == self._last), -1
            )
        self._index = (index + 1) % len(candidates)
        chosen = candidates[self._index]
        self._last = chosen.client_id
        return chosen


class Random(Strategy):
    """A random member."""

    @override
    def choose[C: Candidate](self, _origin: Origin, candidates: Sequence[C], /) -> C:
        return random.choice(candidates)  # noqa: S311 - not security-sensitive  # nosec B311


class Hash(Strategy):
    """Rendezvous hashing: a key's messages go to the member with the highest hash of (key, member).

    All dispatchers agree, and a member that joins or leaves moves only its own keys. A checksum would correlate the
    weights and skew the load, so this uses a cryptographic hash.
    """

    def __init__(self, key: Callable[[Origin], str]) -> None:
        """Messages with the same `key` go to the same member."""
        self._key = key

    @override
    def choose[C: Candidate](self, origin: Origin, candidates: Sequence[C], /) -> C:
        key = blake2b(self._key(origin).encode(), digest_size=16).digest()

        def weight(candidate: C) -> tuple[bytes, str]:
            name = candidate.client_id
            return blake2b(name.encode(), digest_size=8, key=key).digest(), name

        return max(candidates, key=weight)


class Sticky(Strategy):
    """The member chosen last, or a random one if it has left."""

    def __init__(self) -> None:
        self._last = ""
        self._random = Random()

    @override
    def choose[C: Candidate](self, origin: Origin, candidates: Sequence[C], /) -> C:
        for candidate in candidates:
            if candidate.client_id == self._last:
                return candidate
        chosen = self._random.choose(origin, candidates)
        self._last = chosen.client_id
        return chosen


class Local(Strategy):
    """A random member on the gateway where the message was published.

    Round robin could starve members, because the candidates vary with the message.
    """

    def __init__(self) -> None:
        self._random = Random()

    @override
    def choose[C: Candidate](self, origin: Origin, candidates: Sequence[C], /) -> C:
        near = [candidate for candidate in candidates if candidate.node == origin.node]
        return self._random.choose(origin, near or candidates)


_MAKERS: Mapping[StrategyName, Callable[[], Strategy]] = {
    StrategyName.ROUND_ROBIN: RoundRobin,
    StrategyName.RANDOM: Random,
    StrategyName.HASH_CLIENTID: lambda: Hash(lambda origin: origin.client_id),
    StrategyName.HASH_TOPIC: lambda: Hash(lambda origin: origin.topic),
    StrategyName.STICKY: Sticky,
    StrategyName.LOCAL: Local,
}


@dataclass(frozen=True)
class Strategies:
    """The strategy of each share group."""

    default: StrategyName = StrategyName.ROUND_ROBIN
    """For groups that are not in `by_name`."""
    by_name: Mapping[str, StrategyName] = field(default_factory=dict)
    """By the `<group>` of `$share/<group>/<filter>`, whatever the filter."""

    @cached_property
    def use_origin(self) -> bool:
        """Whether the choice for any group depends on a message's `Origin`."""
        by_origin = {StrategyName.HASH_CLIENTID, StrategyName.HASH_TOPIC, StrategyName.LOCAL}
        return not by_origin.isdisjoint((self.default, *self.by_name.values()))

    def of(self, group: str) -> Strategy:
        """A new strategy instance for a group (`$share/<group>/<filter>`)."""
        share = parse_share(group)
        name = self.default if share is None else self.by_name.get(share.group, self.default)
        return _MAKERS[name]()


def parse_strategy(text: str) -> StrategyName:
    """The strategy of that name.

    Raises:
        ValueError: The name is unknown.
    """
    try:
        return StrategyName(text.strip())
    except ValueError:
        raise ValueError(
            f"unknown share strategy {text.strip()!r}: use one of {', '.join(StrategyName)}"
        ) from None


def parse_strategies(text: str) -> dict[str, StrategyName]:
    """Strategies by group name, from `group=strategy;group=strategy`; a name may hold `=`, but no `;`.

    Raises:
        ValueError: The text is malformed, or a group name is repeated or invalid.
    """
    found: dict[str, StrategyName] = {}
    for part in filter(None, map(str.strip, text.split(";"))):
        group, equals, strategy = part.rpartition("=")
        group = group.strip()
        if not equals or not group or set("/+#") & set(group):
            raise ValueError(
                f"invalid share strategy {part!r}: write group=strategy;group=strategy, the group as in "
                "$share/<group>/<filter>"
            )
        if group in found:
            raise ValueError(f"the share group {group!r} has two strategies: name it once")
        found[group] = parse_strategy(strategy)
    return found
