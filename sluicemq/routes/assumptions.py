"""What-if changes to the subscription table.

An addition is treated as a record after the end of the log, and a removal as a tombstone, so a modified table is built
by the same code as any other.
"""

import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any

from sluicemq.contracts.application_shares import share_target
from sluicemq.contracts.kafka_topics import application_suffix, subscription_partition, validate_node
from sluicemq.contracts.subscription_record import (
    APPLICATION_KIND,
    DEVICE_KIND,
    NODE_KIND,
    SubscriptionRecord,
    decode,
    decode_key,
    encode_key,
    encode_value,
)
from sluicemq.formats.errors import ContractError, RecordError, TopicError
from sluicemq.formats.topics import canonical_filter, parse_share, validate_filter
from sluicemq.routes.changes import Latest
from sluicemq.routes.errors import ChangeError

NOWHERE = -1
"""The offset of a what-if record."""
_OPTIONAL = {
    "qos", "kind", "no_local", "retain_as_published", "retain_handling", "subscription_id", "target",
}  # fmt: skip


@dataclass(frozen=True)
class Assumptions:
    """A list of changes; the last one for a subscription wins."""

    records: tuple[tuple[str, str | None], ...] = ()
    """(key, value) of sluicemq.contracts.subscription_record, as text; None unsubscribes."""

    @classmethod
    def of(
        cls, add: Iterable[Mapping[str, Any]] = (), remove: Iterable[Mapping[str, Any]] = ()
    ) -> Assumptions:
        """Build changes from rows. Removals apply first.

        Args:
            add: `client_id`, `filter` (as subscribed, including any `$share/…`), `node`, and optionally other fields of
                sluicemq.contracts.subscription_record.SubscriptionRecord. `qos` defaults to 1.
            remove: `client_id` and `filter`.

        Raises:
            ChangeError: A field is missing, unknown or invalid.
        """
        removed = [(_key(row, {"client_id", "filter"}), None) for row in remove]
        return cls((*removed, *(_added(row) for row in add)))

    @classmethod
    def parse(cls, text: str) -> Assumptions:
        """The inverse of `encode`; raises `ChangeError` on malformed input."""
        try:
            found = tuple(
                (str(key), None if value is None else str(value)) for key, value in json.loads(text)
            )
            for key, value in found:
                decode_key(key.encode())
                if value is not None:
                    decode(key.encode(), value.encode())
        except (ValueError, TypeError, RecordError) as error:
            raise ChangeError(f"the option assume must come from Assumptions.encode: {error}") from None
        return cls(found)

    def encode(self) -> str:
        """As the option `assume` of `mqtt_routes`."""
        return json.dumps(self.records)

    @property
    def filters(self) -> frozenset[str]:
        """The affected filters, without the share prefix."""
        return frozenset(_plain(decode_key(key.encode())[1]) for key, _ in self.records)

    def of_partition(self, partition: int, partitions: int) -> Latest:
        """The changes that belong to one of the log's `partitions`."""
        return {
            key.encode(): (NOWHERE, None if value is None else value.encode())
            for key, value in self.records
            if subscription_partition(decode_key(key.encode())[1], partitions) == partition
        }


def _added(row: Mapping[str, Any]) -> tuple[str, str]:
    key = _key(row, {"client_id", "filter", "node"}, _OPTIONAL)
    client_id, subscribed = decode_key(key.encode())
    share = parse_share(subscribed)
    others = {name: row[name] for name in _OPTIONAL if row.get(name) is not None}
    record = SubscriptionRecord(
        client_id,
        share.filter if share else subscribed,
        str(row["node"]),
        share_group=share.group if share else None,
        **{"qos": 1, **others},
    )
    if record.kind not in (NODE_KIND, DEVICE_KIND, APPLICATION_KIND):
        raise ChangeError(f"{record.kind!r} is not a subscriber kind: use node, device or app")
    if record.qos not in (0, 1, 2):
        raise ChangeError(f"{record.qos!r} is not a valid QoS: use 0, 1 or 2")
    if record.kind == APPLICATION_KIND and record.target is None:
        target = share_target(share.filter) if share else application_suffix(client_id)
        record = replace(record, target=target)
    return key, encode_value(record).decode()


def _key(row: Mapping[str, Any], needed: set[str], optional: Iterable[str] = ()) -> str:
    given = {name for name, value in row.items() if value is not None}
    if missing := needed - given:
        raise ChangeError(f"{dict(row)!r} has no {' and no '.join(sorted(missing))}")
    if unknown := given - needed - set(optional):
        raise ChangeError(f"{dict(row)!r}: unknown {', '.join(sorted(unknown))}")
    try:
        validate_filter(str(row["filter"]))
        if "node" in needed:
            validate_node(str(row["node"]))
        if "\0" in str(row["client_id"]):
            raise ChangeError(f"client id {row['client_id']!r} contains U+0000, which MQTT forbids")
        return encode_key(str(row["client_id"]), canonical_filter(str(row["filter"]))).decode()
    except (TopicError, ContractError) as error:
        raise ChangeError(str(error)) from None


def _plain(subscribed: str) -> str:
    share = parse_share(subscribed)
    return share.filter if share else subscribed
