"""Reads the SQL store's queues within a number of bytes: first the sizes, then the messages that fit (I24)."""

from array import array
from collections.abc import Sequence
from itertools import groupby
from operator import itemgetter
from typing import NamedTuple

from sqlalchemy import Connection, bindparam, func, select

from sluicemq.contracts.persisted_record import MESSAGE_BYTES
from sluicemq.contracts.shared_record import is_group
from sluicemq.stores.bodies import Entry
from sluicemq.stores.client_keys import client_key
from sluicemq.stores.port import StoredMessage
from sluicemq.stores.stored_headers import SHARED_MARKER
from sluicemq.stores.tables import BODIES, MESSAGES

_OFFSET = MESSAGES.c.log_offset
_SIZE = (
    func.length(MESSAGES.c.value)
    + func.length(MESSAGES.c.headers)
    + func.coalesce(MESSAGES.c.body_bytes, 0)
    + MESSAGE_BYTES
)
_OF_PARTITION = MESSAGES.c.kafka_partition == bindparam("partition")
_FROM_START = _OF_PARTITION & (MESSAGES.c.client_id == bindparam("client")) & (bindparam("start") <= _OFFSET)
_LISTING = (
    select(
        MESSAGES.c.client_id,
        _OFFSET,
        MESSAGES.c.stored_at_ms,
        _SIZE,
        func.replace(MESSAGES.c.headers, SHARED_MARKER, "")
        != MESSAGES.c.headers,  # SQLite's LIKE ignores case
    )
    .where(_OF_PARTITION, MESSAGES.c.client_id.in_(bindparam("clients", expanding=True)))
    .order_by(MESSAGES.c.client_id, _OFFSET)
)
_SIZES = select(_OFFSET, _SIZE).where(_FROM_START).order_by(_OFFSET).limit(bindparam("count"))
_MESSAGES = (
    select(_OFFSET, *(MESSAGES.c[name] for name in Entry._fields))
    .where(_FROM_START, bindparam("end") > _OFFSET)
    .order_by(_OFFSET)
)
_FIRST_SIZES = (
    8  # a server reads headers to measure them, so it is not asked for many before their size is known
)


class Queue(NamedTuple):
    """As in `ClientBacklog`."""

    messages: list[StoredMessage]
    unread: Sequence[int]
    unread_shared: Sequence[int]


def read_queues(
    connection: Connection, partition: int, client_ids: Sequence[str], since_ms: float, room: int
) -> dict[str, Queue]:
    """The queues that are not empty, by `client_key`, without the messages that were stored before `since_ms`."""
    names = {client_key(client_id): client_id for client_id in client_ids}
    listing = connection.execute(_LISTING, {"partition": partition, "clients": list(client_ids)})
    queues = {}
    for key, rows in groupby(listing, itemgetter(0)):
        whole = set()
        unread = array("q")
        shared = array("q")
        for _, offset, stored_at_ms, size, is_shared in rows:
            if stored_at_ms < since_ms:  # with a WHERE clause, the planner might choose the timestamp index
                continue
            if not unread and size <= room:
                room -= size
                whole.add(offset)
            else:
                unread.append(offset)
                if is_shared and not is_group(key):
                    shared.append(offset)
        first = _read(connection, partition, names[key], min(whole), max(whole) + 1) if whole else ()
        queues[key] = Queue(
            [message for message in first if message.offset in whole], unread or (), shared or ()
        )
    return queues


def read_page(
    connection: Connection, partition: int, client_id: str, start: int, room: int
) -> list[StoredMessage]:
    """See `Store.page`."""
    end = start
    count = _FIRST_SIZES
    while room > 0:
        wanted = {"partition": partition, "client": client_id, "start": end, "count": count}
        sizes = connection.execute(_SIZES, wanted).all()
        for offset, size in sizes:
            if room > 0:
                end = offset + 1
                room = room - size
        if len(sizes) < count:
            break
        count = room // sizes[-1][1] + _FIRST_SIZES
    return _read(connection, partition, client_id, start, end)


def _read(
    connection: Connection, partition: int, client_id: str, start: int, end: int
) -> list[StoredMessage]:
    wanted = {"partition": partition, "client": client_id, "start": start, "end": end}
    entries = {offset: Entry(*fields) for offset, *fields in connection.execute(_MESSAGES, wanted)}
    bodies: dict[str, bytes] = {}
    if digests := {digest for entry in entries.values() for digest in entry.digests}:
        found = select(BODIES).filter_by(kafka_partition=partition).where(BODIES.c.digest.in_(digests))
        bodies = {row.digest: row.content for row in connection.execute(found)}
    return [entry.message(offset, bodies) for offset, entry in entries.items()]
