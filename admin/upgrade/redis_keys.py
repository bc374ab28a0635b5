"""Brings the keys of a session store on Redis to this release's version, one Kafka partition at a time.

Keys without a version are of any release up to 0.6.0. They may differ in two ways:

* Before 0.4.0, a queue expired as a whole. No write renews that expiry now, so it would delete waiting messages.
* Before 0.2.0, a queue had no `expiries`. Later releases added them at their first write, and set `indexed`.

The versions are written last, so an interrupted attempt starts again with the partitions that lack one.
"""

from collections.abc import Iterator
from contextlib import closing
from itertools import batched
from typing import Any

from admin.upgrade.context import Progress, Stores
from sluicemq.stores import redis_client
from sluicemq.stores.errors import StoreFullError, StoreUnavailableError
from sluicemq.stores.expiry import stored_expires_at_ms
from sluicemq.stores.open import REDIS_SCHEMES, require_known_scheme, shown
from sluicemq.stores.redis import KEYS_VERSION, require_version

_NEVER_MS = 100 * 365 * 86_400_000
"""PERSIST would be plainer, but only PEXPIRE is in the ACL rule of those releases."""
_KEYS = 1_000  # in one round trip
_PAGE = 16  # messages in one round trip; each can have 16 MiB
_KEYS_PER_LINE = 100_000  # of progress


def convert_redis_keys(stores: Stores, progress: Progress) -> None:
    """Convert the session store, if it is on Redis."""
    url = stores.sessions
    if not url or require_known_scheme(url) not in REDIS_SCHEMES:
        return
    with closing(redis_client.connect(url, shown(url))) as client:
        try:
            _convert(client, shown(url), stores.prefix, progress)
        except redis_client.FAILURES as error:
            if redis_client.is_full(error):
                raise StoreFullError(shown(url)) from error
            raise StoreUnavailableError(shown(url), redis_client.reason(error)) from error


def _convert(client: Any, shown_url: str, prefix: str, progress: Progress) -> None:
    is_indexed: dict[bytes, bool] = {}  # by the position's key, of the partitions to convert
    for position in _scan(client, prefix, "position"):
        version, indexed = client.hmget(position, "version", "indexed")
        if version is None:
            is_indexed[position] = indexed is not None
        else:
            require_version(version, shown_url, prefix)
    if not is_indexed:
        return
    progress(f"the session store at {shown_url}: keys of version {KEYS_VERSION}")
    count = 0
    for queues in batched(_scan(client, prefix, "messages"), _KEYS, strict=False):
        pipeline = client.pipeline(transaction=False)
        for queue in queues:
            partition, _, client_id = queue.partition(b":messages:")
            if (position := partition + b":position") in is_indexed:
                expiries = partition + b":expiries:" + client_id
                if not is_indexed[position]:
                    _index_expiries(client, queue, expiries)
                pipeline.pexpire(queue, _NEVER_MS)
                pipeline.pexpire(expiries, _NEVER_MS)
        pipeline.execute()
        count += len(queues)
        if count % _KEYS_PER_LINE == 0:
            progress(f"{count:,} queues")
    for position in is_indexed:
        client.hset(position, "version", KEYS_VERSION)


def _scan(client: Any, prefix: str, kind: str) -> Iterator[bytes]:
    """The keys of one kind, some of them twice. The pattern is not enough, since a client id may contain any text."""
    for key in client.scan_iter(match=f"{prefix}:{{p*}}:{kind}*", count=_KEYS):
        if key.split(b":", 3)[2] == kind.encode():
            yield key


def _index_expiries(client: Any, queue: bytes, expiries: bytes) -> None:
    start = b"-"
    while entries := client.xrange(queue, start, count=_PAGE):
        ends = {
            id: stored_expires_at_ms(fields[b"headers"].decode(errors="replace")) for id, fields in entries
        }
        if expiring := {id: end for id, end in ends.items() if end is not None}:
            client.zadd(expiries, expiring)
        if len(entries) < _PAGE:
            return
        start = b"(" + entries[-1][0]
