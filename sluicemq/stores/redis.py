"""The session store on Redis or Valkey: standalone, Sentinel or Cluster.

A client's messages form a stream with log offsets as ids, so Redis orders them, reads them in one command and trims
the oldest. All keys of a Kafka partition share a hash tag, so one script can write a batch even on a cluster.
Keys: docs/development/persistence-format.md.
"""

import json
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from importlib.resources import files
from itertools import islice
from threading import Lock
from typing import Any, override

import redis
from redis.cluster import RedisCluster

from sluicemq.contracts.overflow import Overflow
from sluicemq.contracts.persisted_log import ClientChanges, PartitionBatch, Position, split_repeats
from sluicemq.contracts.persisted_record import MESSAGE_BYTES
from sluicemq.stores import redis_client, stored_headers
from sluicemq.stores.bodies import Entries
from sluicemq.stores.errors import (
    StalePositionError,
    StoreFullError,
    StoreUnavailableError,
    StoreVersionError,
)
from sluicemq.stores.expiry import SOON_MS
from sluicemq.stores.port import (
    DEFAULT_LIMITS,
    PAGE_BYTES,
    ClientBacklog,
    Limits,
    Store,
    StoreCounts,
    StoredMessage,
    WaitingCounts,
)
from sluicemq.stores.redis_replies import (
    EMPTY_LINE,
    OVERFLOW_FIELDS,
    POSITION_FIELDS,
    QueueListing,
    bodies_field,
    decode_overflow,
    decode_position,
)
from sluicemq.stores.redis_requirements import unmet_requirement
from sluicemq.stores.redis_sweep import Sweeper
from sluicemq.stores.schemas import version_remedy
from sluicemq.telemetry.drop_ranking import DropRanking

_WRITE = (files("sluicemq.stores") / "write_batch.lua").read_text()
_READ = (files("sluicemq.stores") / "read.lua").read_text()
_READ_QUEUES = (files("sluicemq.stores") / "read_queues.lua").read_text()
_RELEASE = (files("sluicemq.stores") / "release.lua").read_text()
_DROP_EXPIRED = (files("sluicemq.stores") / "drop_expired.lua").read_text()
_EXPIRE_OVERFLOW = (files("sluicemq.stores") / "expire_overflow.lua").read_text()
_COUNT_WAITING = (files("sluicemq.stores") / "count_waiting.lua").read_text()
_NONE = "-"
"""Represents a missing offset in script arguments and replies."""
KEYS_VERSION = 3
"""Each partition has it beside its position, so it is read, replicated and lost together with that."""
_SCAN_COUNT = 1_000  # keys per round trip; small enough not to block the server
_LISTED_BYTES = 32 << 20  # of messages that one script looks at, while the server serves nobody else
_LINE_CHARACTERS = 100  # of a long line of `seen`


class RedisStore(Store):
    """The Redis implementation of `Store`; created by `open_store`."""

    def __init__(
        self,
        client: redis.Redis | RedisCluster,
        shown_url: str,
        prefix: str,
        limits: Limits = DEFAULT_LIMITS,
        clock: Callable[[], float] = time.time,
    ) -> None:
        """`shown_url` has no password; `prefix` starts every key; `clock` returns epoch seconds."""
        self._client: Any = client
        # Keep the raw reply: redis-py would build a dictionary per entry.
        client.set_response_callback("XRANGE", lambda reply, **_: reply)
        self._shown_url = shown_url
        self._prefix = prefix
        self._limits = limits
        self._clock = clock
        self._operations = 0
        self.lost = Counter()
        self.drops = DropRanking()
        self._emptied: Counter[int] = Counter()
        """By partition, the lines of `seen` that it has emptied since it last replaced that hash."""
        self._lock = Lock()
        self._sweeper = Sweeper(client, self._key)

    @property
    def operations(self) -> int:
        """Commands issued, those within scripts too."""
        return self._operations

    @override
    def check_requirements(self, *, writes: bool = True) -> None:
        with self._translating_errors():
            unmet = unmet_requirement(
                self._client, lambda number: self._key(number, "nothing"), writes=writes
            )
        if unmet:
            raise StoreUnavailableError(self._shown_url, unmet)

    @override
    def partition_position(self, partition: int) -> Position | None:
        (version, *fields), seen = self._read(
            ("HMGET", self._key(partition, "position"), "version", *POSITION_FIELDS),
            ("HGETALL", self._key(partition, "seen")),
        )
        self._require_version(fields[0], version)
        if isinstance(seen, list):  # a script's reply is flat
            seen = dict(zip(seen[::2], seen[1::2], strict=True))
        return decode_position(fields, {client.decode(): line.decode() for client, line in seen.items()})

    def write(self, partition: int, batch: PartitionBatch) -> int:
        """See `Store`. One round trip; the script blocks the server for about 10 µs per message."""
        with self._translating_errors():
            outcome, *details = self._write(partition, batch, b"")
            while outcome == b"unfinished":
                outcome, *details = self._write(partition, batch, *details)
        if outcome == b"written":
            commands, drops = details
            lost = Counter[str]()
            for name, reason, count in drops:
                self.drops.add(name.decode(), reason.decode(), count)
                lost[reason.decode()] += count
            with self._lock:
                self.lost = self.lost + lost
            self._issued(commands)
            return lost["queue_limit"]
        self._issued(1)
        stored = None if details[0] == _NONE.encode() else int(details[0])
        if stored == batch.position.next_offset:
            return 0  # already written; the earlier reply was lost
        raise StalePositionError(partition, batch.begins, stored)

    @override
    def release(self, partition: int, clients: Mapping[str, ClientChanges]) -> None:
        keys = [
            self._key(partition, name, client_id)
            for client_id in clients
            for name in ("messages", "expiries")
        ]
        arguments = [argument for changes in clients.values() for argument in _deletions(changes)]
        if keys:
            with self._translating_errors():
                self._issued(self._client.eval(_RELEASE, len(keys), *keys, *arguments))

    @override
    def sweep(self, partition: int, *, is_thorough: bool = False) -> None:
        with self._translating_errors():
            if is_thorough:
                self._sweeper.sweep_all(partition, all_holders=False)
            else:
                self._sweeper.sweep_some(partition)

    @override
    def misconfiguration(self) -> str | None:
        with self._translating_errors():
            policy = redis_client.eviction_policy(self._client)
        return policy and (
            f"the store at {self._shown_url} has maxmemory-policy {policy} and loses messages when it is full: "
            "set it to noeviction"
        )

    def backlogs(
        self, partition: int, client_ids: Sequence[str], max_bytes: int = PAGE_BYTES
    ) -> dict[str, ClientBacklog]:
        """See `Store`. One round trip, unless the queues are long."""
        found = {}
        for client_id, first in zip(client_ids, self._list(partition, client_ids, 0, max_bytes), strict=True):
            listing = first
            step = _LISTED_BYTES
            while not listing.is_complete:
                [later] = self._list(partition, [client_id], listing.next_offset, 0, step)
                if not listing.extend(later):
                    step *= 2  # so that it ends, however often the sink trims this queue
                    [listing] = self._list(partition, [client_id], 0, 0, step)
            found[client_id] = listing.backlog()
        return found

    @override
    def page(
        self, partition: int, client_id: str, start: int, max_bytes: int = PAGE_BYTES
    ) -> list[StoredMessage]:
        while True:
            [listing] = self._list(partition, [client_id], start, sys.maxsize, max_bytes)
            if listing.messages or not listing.entries:
                return listing.messages
            start = min(listing.entries) + 1  # its body is gone

    def _list(
        self, partition: int, client_ids: Sequence[str], start: int, whole_bytes: int, listed_bytes: int = 0
    ) -> list[QueueListing]:
        """Run read_queues.lua."""
        keys = [self._key(partition, "position"), self._key(partition, "seen")]
        listed_bytes = listed_bytes or whole_bytes + _LISTED_BYTES
        arguments: list[Any] = [whole_bytes, listed_bytes, MESSAGE_BYTES, start, self._since_ms()]
        for client_id in client_ids:
            keys += (self._key(partition, name, client_id) for name in ("messages", "received", "overflow"))
            arguments += client_id, stored_headers.shared_marker(client_id) or _NONE
        with self._translating_errors():
            (version, *position), commands, replies = self._client.eval(
                _READ_QUEUES, len(keys), *keys, *arguments
            )
        self._issued(commands)
        self._require_version(position[0], version)
        listings = [
            QueueListing(name, position, reply) for name, reply in zip(client_ids, replies, strict=True)
        ]
        digests = {
            digest for listing in listings for entry in listing.entries.values() for digest in entry.digests
        }
        reads = [("HGET", self._key(partition, "body", digest), "content") for digest in digests]
        bodies = {
            digest: body
            for digest, body in zip(digests, self._read(*reads) if reads else (), strict=True)
            if body
        }
        for listing in listings:
            listing.resolve(bodies)
        return listings

    @override
    def overflows(self, partition: int) -> dict[str, Overflow]:
        [names] = self._read(("ZRANGE", self._key(partition, "overflowing"), "1", "1", "BYSCORE"))
        found: dict[str, Overflow | None] = {}
        for chunk in _chunks(iter(names)):
            clients = [name.decode() for name in chunk]
            reads = (
                ("HMGET", self._key(partition, "overflow", client_id), *OVERFLOW_FIELDS)
                for client_id in clients
            )
            found |= zip(clients, map(decode_overflow, self._read(*reads)), strict=True)
        return {client_id: overflow for client_id, overflow in found.items() if overflow is not None}

    def waiting(self, partition: int, client_id: str) -> WaitingCounts:
        """See `Store`. One round trip. The counts include what a failed write has left."""
        keys = [self._key(partition, "position"), *self._client_keys(partition, client_id)]
        with self._translating_errors():
            messages, received, (version, next_offset), commands = self._client.eval(
                _COUNT_WAITING, len(keys), *keys, self._since_ms(), int(self._clock() * 1000)
            )
        self._issued(commands)
        self._require_version(next_offset, version)
        return WaitingCounts(messages, received, None if next_offset is None else int(next_offset))

    def drop_expired(self, now: float | None = None) -> int:
        """See `Store`. One round trip for each client."""
        before = int(self._since_ms(now))
        gone = 0
        with self._translating_errors():
            for key in self._scan("messages"):
                dropped, commands = self._client.eval(_DROP_EXPIRED, 2, key, _expiries_key(key), before)
                self._issued(commands)
                gone += dropped
                self.drops.add(key.split(b":", 3)[3].decode(errors="replace"), "ttl", dropped)
            for key in self._scan("bodies"):
                self._sweeper.sweep_all(int(key.split(b":")[1].strip(b"{p}")), all_holders=True)
        return gone

    def expire_overflows(self, partition: int, below: int) -> int:
        """See `Store`. One round trip for each client that is owed such messages."""
        overflowing = self._key(partition, "overflowing")
        [names] = self._read(("ZRANGE", overflowing, "1", "2", "BYSCORE"))
        gone = 0
        with self._translating_errors():
            for client_id in map(bytes.decode, names):
                keys = overflowing, self._key(partition, "overflow", client_id)
                count = self._client.eval(_EXPIRE_OVERFLOW, len(keys), *keys, client_id, below)
                self.drops.add(client_id, "ttl", count)
                gone += count
        self._issued(len(names))
        return gone

    @override
    def counts(self) -> StoreCounts:
        clients = messages = dropped = 0
        with self._translating_errors():
            for keys in _chunks(self._scan("messages")):
                pipeline = self._client.pipeline(transaction=False)
                for key in keys:
                    pipeline.execute_command("XLEN", key)
                lengths = pipeline.execute()
                clients += sum(length > 0 for length in lengths)
                messages += sum(lengths)
                self._issued(len(keys))
            for key in self._scan("position"):
                dropped += int(self._client.hget(key, "dropped") or 0)
                self._issued(1)
        return StoreCounts(clients, messages, dropped)

    @override
    def close(self) -> None:
        self._client.close()

    def _write(self, partition: int, batch: PartitionBatch, unfinished: bytes) -> Any:
        """Run write_batch.lua for the batch's clients and those that a failed write has left `unfinished` (JSON)."""
        clients = {**dict.fromkeys(json.loads(unfinished or "[]"), ClientChanges()), **batch.clients}
        keys = [
            self._key(partition, name) for name in ("position", "seen", "nothing", "overflowing", "bodies")
        ]
        marks, seen, unseen = batch.repeats_changes()
        # The documented ACL lacks HDEL, so a line is emptied, and the hash is replaced now and then.
        seen |= dict.fromkeys(unseen, EMPTY_LINE)
        self._emptied[partition] += len(unseen)
        is_sparse = self._emptied[partition] * _LINE_CHARACTERS >= len(batch.position.repeats)
        if replaces_seen := is_sparse or bool(unfinished):  # a failed write leaves it in any state
            _, seen = split_repeats(batch.position.repeats)
            self._emptied[partition] = 0
        begins, repeats = (batch.begins, batch.expected.repeats) if batch.expected else (_NONE, "")
        now = int(self._clock() * 1000)
        limits = self._limits
        arguments: list[Any] = [begins, batch.position.next_offset, repeats, marks, batch.position.duplicates]
        arguments += [unfinished, json.dumps(list(clients))]
        arguments += [now, KEYS_VERSION, limits.messages or limits.cached, int(limits.messages is None)]
        arguments += [batch.log_start, now + SOON_MS]
        arguments.append(int(any(changes.added for changes in clients.values())))
        entries = Entries(batch)
        of_clients = [
            argument for name, changes in clients.items() for argument in _arguments(name, changes, entries)
        ]
        arguments.append(len(entries.bodies))
        for digest, content in entries.bodies.items():
            keys += self._key(partition, "body", digest), self._key(partition, "holders", digest)
            arguments += digest, content
        for client_id in clients:
            keys += self._client_keys(partition, client_id)
        arguments += *of_clients, int(replaces_seen)
        for line in seen.items():
            arguments += line
        return self._client.eval(_WRITE, len(keys), *keys, *arguments)

    def _require_version(self, next_offset: bytes | None, version: bytes | None) -> None:
        if next_offset is not None:
            require_version(version, self._shown_url, self._prefix)

    def _read(self, *commands: tuple[str, ...]) -> Any:
        """The replies to read commands (name, key, arguments), from one snapshot."""
        self._issued(len(commands))
        with self._translating_errors():
            pipeline = self._client.pipeline(transaction=True)
            for command in commands:
                pipeline.execute_command(*command)
            try:
                return pipeline.execute()
            except redis.OutOfMemoryError:  # only then: a script copies every payload twice more
                keys = [key for _, key, *_ in commands]
                calls = [json.dumps([name, *arguments]) for name, _, *arguments in commands]
                return self._client.eval(_READ, len(keys), *keys, *calls)

    def _since_ms(self, now: float | None = None) -> float:
        """Messages that were stored before this are past their TTL."""
        return ((self._clock() if now is None else now) - self._limits.ttl_seconds) * 1000

    def _key(self, partition: int, *names: str) -> str:
        return ":".join((self._prefix, f"{{p{partition}}}", *names))

    def _client_keys(self, partition: int, client_id: str) -> list[str]:
        names = ("messages", "received", "expiries", "overflow")
        return [self._key(partition, name, client_id) for name in names]

    def _scan(self, name: str) -> Iterator[bytes]:
        """All keys of one kind. The pattern alone is not enough, since a client id may contain any text."""
        found: set[bytes] = set()
        for key in self._client.scan_iter(match=f"{self._prefix}:{{p*}}:{name}*", count=_SCAN_COUNT):
            if key.split(b":", 3)[2] == name.encode() and key not in found:  # SCAN may return duplicates
                found.add(key)
                yield key

    def _issued(self, commands: int) -> None:
        with self._lock:
            self._operations += commands

    @contextmanager
    def _translating_errors(self) -> Iterator[None]:
        try:
            yield
        except redis_client.FAILURES as error:
            if redis_client.is_full(error):
                raise StoreFullError(self._shown_url) from error
            redis_client.leave_replica(self._client, error)
            raise StoreUnavailableError(self._shown_url, redis_client.reason(error)) from error


def require_version(version: bytes | None, shown_url: str, prefix: str) -> None:
    """Raise `StoreVersionError` unless a partition's stored version is this release's."""
    found = int(version or 0)
    if found != KEYS_VERSION:
        remedy = version_remedy(f"--store URL --topic-prefix {prefix}", is_newer=found > KEYS_VERSION)
        raise StoreVersionError(f"the session store at {shown_url} has the keys of another release: {remedy}")


def _chunks(keys: Iterator[bytes]) -> Iterator[list[bytes]]:
    while chunk := list(islice(keys, _SCAN_COUNT)):
        yield chunk


def _expiries_key(messages: bytes) -> bytes:
    prefix, tag, _, client_id = messages.split(b":", 3)
    return b":".join((prefix, tag, b"expiries", client_id))


def _deletions(changes: ClientChanges) -> list[Any]:
    return [_NONE if changes.cleared is None else changes.cleared, len(changes.deleted), *changes.deleted]


def _arguments(client_id: str, changes: ClientChanges, entries: Entries) -> list[Any]:
    arguments: list[Any] = [client_id, stored_headers.shared_marker(client_id) or _NONE]
    arguments += *changes.settlement.dropped, *changes.settlement.loaded, changes.settlement.released
    arguments += changes.trim_below, int(changes.counts_cleared), *_deletions(changes)
    arguments += len(changes.received), *changes.received, len(changes.added)
    for offset, message in changes.added.items():
        entry, expires_at = entries.of(message)
        arguments += offset, expires_at or _NONE, entry.headers, entry.value, bodies_field(entry)
    return arguments
