"""Records of `tbmq.client.subscriptions` (compacted): each subscription and its delivery target.

Key = client id + U+0000 + filter as subscribed (share prefix included), value = JSON; a tombstone unsubscribes. The
partition is `kafka_topics.subscription_partition(filter)`.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

from sluicemq.contracts import json_text
from sluicemq.formats.errors import RecordError
from sluicemq.formats.headers import Headers

SEPARATOR = "\0"
NODE_KIND = "node"
"""A non-persistent client, which gets messages only while connected."""
DEVICE_KIND = "device"
"""A persistent client whose QoS 1 and 2 messages are queued in `tbmq.msg.persisted`."""
APPLICATION_KIND = "app"
"""A persistent client whose QoS 1 and 2 messages are queued in its own Kafka topic."""
CLAIM_KIND = "claim"
"""A client that asks to join a share group. It has a `target` only if it is of the kind `app`, and no route."""
CLAIMED, HELD = 0, 1
"""The `qos` of an exclusive filter's record: while it is claimed, and once the claim has won."""
SEQUENCE = "uplink-sequence"
"""The header that the intake adds to a remote edge's record."""
_GRANTED_AT = "granted-at"
_CLOCKS_MS = 1_000  # between two owners; a lost node's grant is seconds older than the next
_PLAIN_DEVICE = re.compile(
    rb'{"filter":"[^$"\\][^"\\]*","kind":"device","node":"([\w-]+)","qos":[12]'
    rb'(?:,"(?:no_local|retain_as_published|retain_handling|subscription_id)":\w+)*}'
)


@dataclass(slots=True, unsafe_hash=True)  # not frozen, which would triple the cost of creating one
class SubscriptionRecord:
    """One client's subscription to one filter."""

    client_id: str
    """The subscriber."""
    filter: str
    """The topic filter, without share prefix."""
    node: str
    """The client's gateway; for the kinds `device` and `app`, as of the time it subscribed."""
    qos: int = 0
    """Maximum QoS that was granted."""
    share_group: str | None = None
    """The group's name for a shared subscription."""
    no_local: bool = False
    """MQTT 5: do not deliver the client's own publishes."""
    retain_as_published: bool = False
    """MQTT 5: keep the RETAIN flag as published."""
    retain_handling: int = 0
    """MQTT 5: 0 send retained, 1 only for a new subscription, 2 never."""
    subscription_id: int | None = None
    """MQTT 5: the Subscription Identifier, 1 to 268,435,455."""
    kind: str = NODE_KIND
    """What kind of subscriber it is: `NODE_KIND`, `DEVICE_KIND`, `APPLICATION_KIND` or `CLAIM_KIND`."""
    target: str | None = None
    """For the kind `app`: the suffix of its Kafka topic (`kafka_topics.application_suffix`), or of the
    shared-subscription topic (`application_shares.share_target`). For a share group's member of the kind `node`: the
    key of its queue (`shared_record.member_queue`), if the cluster has a session store.
    """
    online: bool = True
    """For a shared subscription: whether the client is connected and can receive the group's messages."""

    @property
    def subscribed_filter(self) -> str:
        """The filter as the client wrote it."""
        return self.filter if self.share_group is None else f"$share/{self.share_group}/{self.filter}"


def encode_key(client_id: str, subscribed_filter: str) -> bytes:
    """The record's key; neither part can hold U+0000, which MQTT forbids."""
    return f"{client_id}{SEPARATOR}{subscribed_filter}".encode()


def decode_key(key: bytes | None) -> tuple[str, str]:
    """The (client id, filter as subscribed) of a key.

    Raises:
        RecordError: It is malformed.
    """
    try:
        client_id, separator, subscribed_filter = (key or b"").decode().partition(SEPARATOR)
    except UnicodeDecodeError:
        raise RecordError("a subscription's key is not UTF-8") from None
    if not separator or not subscribed_filter:
        raise RecordError("a subscription's key is not client id + U+0000 + filter")
    return client_id, subscribed_filter


def encode_value(record: SubscriptionRecord) -> bytes:
    """The record's JSON. Defaults are omitted, except in the fields that routing needs."""
    value: dict[str, Any] = {
        "filter": record.filter,
        "kind": record.kind,
        "node": record.node,
        "qos": record.qos,
    }
    for name in (
        "share_group", "no_local", "retain_as_published", "retain_handling", "subscription_id", "target",
    ):  # fmt: skip
        if field := getattr(record, name):
            value[name] = field
    if not record.online:
        value["online"] = False
    return json_text.encode(value)


class Stamp(NamedTuple):
    """Orders the records of one key by their headers; 0 where one is missing."""

    granted_at_ms: int = 0
    sequence: int = 0

    def precedes(self, other: Stamp) -> bool:
        """Whether its record is of an earlier connection, or an earlier one of the same that an intake repeats."""
        if self.granted_at_ms == other.granted_at_ms:
            return self.granted_at_ms > 0 and 0 < self.sequence < other.sequence
        return 0 < self.granted_at_ms < other.granted_at_ms - _CLOCKS_MS


NO_STAMP = Stamp()


def encode_headers(granted_at_ms: int) -> Headers:
    """When the session's owner gave the record's writer the right to it, by the owner's clock.

    A process that was frozen or cut off writes what it still had. By this time, coordinators recognize such a record.
    """
    return [(_GRANTED_AT, b"%d" % granted_at_ms)]


def decode_stamp(headers: Sequence[tuple[str, bytes | None]]) -> Stamp:
    """An invalid header counts as missing."""
    values = dict(headers)
    return Stamp(_number(values.get(_GRANTED_AT)), _number(values.get(SEQUENCE)))


def _number(value: bytes | None) -> int:
    return int(value) if value and value.isdigit() and len(value) < 19 else 0


def node_of_plain_device(value: bytes) -> bytes | None:
    """Without decoding, the node of a DEVICE's subscription at QoS 1 or 2 that is neither shared nor exclusive.

    None for all others, and for any that is not spelled as usual.
    """
    found = _PLAIN_DEVICE.fullmatch(value)
    return found[1] if found else None


def without_filter(value: bytes, filter: str) -> bytes:
    """A value with an empty filter in place of this one, so that it equals many others; else the value itself."""
    start = b'{"filter":%b' % json_text.encode(filter)
    return b'{"filter":""' + value[len(start) :] if value.startswith(start) else value


def decode(key: bytes | None, value: bytes) -> SubscriptionRecord:
    """Read a subscription that is not a tombstone.

    Raises:
        RecordError: Key or value is malformed.
    """
    client_id, _ = decode_key(key)
    try:
        fields = json_text.load(value)
        return SubscriptionRecord(
            client_id=client_id,
            filter=str(fields["filter"]),
            node=str(fields["node"]),
            qos=int(fields.get("qos") or 0),
            share_group=fields.get("share_group"),
            no_local=bool(fields.get("no_local", False)),
            retain_as_published=bool(fields.get("retain_as_published", False)),
            retain_handling=int(fields.get("retain_handling", 0)),
            subscription_id=fields.get("subscription_id"),
            kind=NODE_KIND if (kind := fields.get("kind")) is None else str(kind),
            target=None if (target := fields.get("target")) is None else str(target),
            online=fields.get("online") is not False,
        )
    # Deep nesting raises RecursionError, and Infinity raises OverflowError.
    except ValueError, KeyError, TypeError, AttributeError, OverflowError, RecursionError:
        raise RecordError(
            "a subscription's value is not a JSON object with at least filter and node"
        ) from None
