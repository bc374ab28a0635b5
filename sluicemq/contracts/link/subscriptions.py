"""What an edge learns about the subscription log, which it never reads. Keys are those of the log's records."""

import zlib
from collections.abc import Iterable, Iterator
from enum import StrEnum
from typing import Annotated

import msgspec

from sluicemq.contracts.link.messages import Event, Query

_MAX_KEYS = 250  # in one message, which is handled in one loop iteration
_BATCH_BYTES = 64 << 10


class LeftoversRemoved(Event, frozen=True):
    """The tombstones have been written."""


class RemoveLeftovers(Query[LeftoversRemoved], frozen=True):
    """Delete every clean-session subscription that names this node. Sent before the node accepts clients."""


class SubscriptionsContradicted(Event, frozen=True):
    """These subscriptions are deleted, offline or at another node. The edge rewrites those that it still holds."""

    keys: list[bytes]


class CheckSubscriptions(Query[SubscriptionsContradicted], frozen=True):
    """Compare held subscriptions with the log: when a session resumes, or after events may have been lost."""

    keys: Annotated[list[bytes], msgspec.Meta(max_length=_MAX_KEYS)]
    checksums: Annotated[tuple[int, ...], msgspec.Meta(max_length=_MAX_KEYS)] = ()
    """Of the value that each key should have. With them, the answer holds as of the log's end, and lists every record
    that differs. Without them, only the node is compared, as far as the log has been read."""


def checksum_of(value: bytes) -> int:
    """Stands for a record's value, which coordinators do not keep."""
    return zlib.crc32(value)


class Holder(StrEnum):
    """Who holds an exclusive filter, or which kind of client a share group's name."""

    CLAIMANT = "claimant"
    OTHER = "other"
    NOBODY = "nobody"


class ClaimChecked(Event, frozen=True):
    """The holder as of the end of the log."""

    holder: Holder


class CheckClaim(Query[ClaimChecked], frozen=True):
    """Sent once the claim's record is durable."""

    client_id: str
    filter: str


class CrowdChecked(Event, frozen=True):
    """As of the end of the log."""

    is_full: bool
    """Whether further subscribers have to wait for the router's next table."""


class CheckCrowd(Query[CrowdChecked], frozen=True):
    """Whether the pending routes of a filter, without share prefix, leave room for more in a message's header."""

    filter: str


def key_batches(keys: Iterable[bytes]) -> Iterator[list[bytes]]:
    """Split keys into lists that each fit into a message."""
    batch = []
    size = 0
    for key in keys:
        batch.append(key)
        size += len(key)
        if len(batch) == _MAX_KEYS or size >= _BATCH_BYTES:
            yield batch
            batch = []
            size = 0
    if batch:
        yield batch
