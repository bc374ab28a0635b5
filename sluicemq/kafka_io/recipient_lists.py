"""Groups persistent DEVICEs into the keys of list records (`sluicemq.contracts.persisted_record`). No I/O."""

import sys
from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from itertools import count, groupby
from operator import attrgetter
from typing import NamedTuple

from confluent_kafka import murmur2

from sluicemq.contracts.persisted_record import encode_list_key
from sluicemq.contracts.sharing import Sharing

_KEY_BYTES = 32 << 10  # the router reserves 64 KiB for a key
_MERGED_BYTES = 256 << 10  # well below the limit of a record


class Acknowledgement(NamedTuple):
    """The record of an `acked` or `received` event."""

    key: bytes
    value: bytes
    headers: Sequence[tuple[str, bytes]]


@dataclass(frozen=True)
class RecipientLists:
    """Kafka's partitioner sends each key that it makes to the partition of that key's clients."""

    partitions: int
    """The partitions of `tbmq.msg.persisted`."""
    sharing: Sharing

    def targets(self, client_ids: Collection[str]) -> Iterator[str]:
        """The targets of one filter's `device` routes: lists, or single ids. Equal sets of clients give equal lists."""
        if len(client_ids) < self.sharing.fewest_devices:
            yield from client_ids
            return
        by_partition = defaultdict[int, list[bytes]](list)
        for key in sorted(map(str.encode, client_ids)):
            by_partition[murmur2(key, self.partitions)].append(key)
        for partition, keys in by_partition.items():
            for part in _split(list(map(len, keys)), self.sharing.longest_list, _KEY_BYTES):
                yield self._key(keys[part], partition).decode()

    def merge(self, records: Sequence[Acknowledgement]) -> Iterator[tuple[Acknowledgement, list[int]]]:
        """Records with the same effect and order for each client, each with the indexes of those that it replaces."""
        indexes = count()
        for headers, run in groupby(records, attrgetter("headers")):
            by_partition = defaultdict[int, list[int]](list)
            for record in run:
                by_partition[murmur2(record.key, self.partitions)].append(next(indexes))
            for partition, own in by_partition.items():
                keys = [records[at].key for at in own]
                values = [records[at].value for at in own]
                sizes = [len(key) + len(value) for key, value in zip(keys, values, strict=True)]
                for part in _split(sizes, self.sharing.longest_list, _MERGED_BYTES):
                    some = values[part]
                    value = b"[%b]" % b",".join(some) if len(some) > 1 else some[0]
                    yield Acknowledgement(self._key(keys[part], partition), value, headers), own[part]

    def _key(self, keys: Sequence[bytes], partition: int) -> bytes:
        if len(keys) == 1:
            return keys[0]
        salted = (encode_list_key(keys, salt) for salt in count())
        return next(key for key in salted if murmur2(key, self.partitions) == partition)


NO_LISTS = RecipientLists(1, Sharing(fewest_devices=sys.maxsize, longest_list=1))


def _split(sizes: Sequence[int], most: int, most_bytes: int) -> Iterator[slice]:
    start = total = 0
    for index, size in enumerate(sizes):
        if index > start and (index - start == most or total + size > most_bytes):
            yield slice(start, index)
            start = index
            total = 0
        total += size + 1
    yield slice(start, len(sizes))
