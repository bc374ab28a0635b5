"""Opens a store by URL. Backends are imported lazily, so using Redis does not load SQLAlchemy."""

import time
from collections.abc import Callable
from urllib.parse import urlsplit, urlunsplit

from sluicemq.formats.message_topics import DEFAULT_PREFIX
from sluicemq.stores.errors import StoreUrlError
from sluicemq.stores.port import READER_LIMITS, Limits, Store
lazy from sluicemq.stores.redis import RedisStore
lazy from sluicemq.stores.redis_client import connect
lazy from sluicemq.stores.sql import SqlStore
lazy from sluicemq.stores.sql_engine import create

REDIS_SCHEMES = (
    "redis", "rediss", "redis+sentinel", "rediss+sentinel", "redis+cluster", "rediss+cluster",
)  # fmt: skip
SQL_SCHEMES = ("sqlite", "postgresql", "postgresql+psycopg")
MYSQL_SCHEMES = ("mysql", "mysql+pymysql", "mariadb", "mariadb+pymysql")
"""For the message store and the identity database."""


def open_store(
    url: str,
    *,
    prefix: str = DEFAULT_PREFIX,
    limits: Limits = READER_LIMITS,
    clock: Callable[[], float] = time.time,
) -> Store:
    """Connect to a store. An empty SQL database gets its tables.

    Args:
        url: `redis://[user:password@]host[:port][/database]`, `rediss://…` with TLS;
            `redis+sentinel://[user:password@]host[:port],host…/service[/database]`;
            `redis+cluster://[user:password@]host[:port],host…`; `sqlite:///file` (four slashes for an absolute path);
            `postgresql://[user:password@]host[:port]/database`.
        prefix: The Redis key prefix; use the Kafka topic prefix, so that two brokers can share one Redis.
        limits: The sink's retention limits. By default, no message is too old.
        clock: Returns epoch seconds.

    Raises:
        StoreUrlError: The URL is invalid or unsupported.
        StoreUnavailableError: The store is unavailable.
        StoreVersionError: An SQL store is of another release. On Redis, reading a partition raises this.
    """
    scheme = require_known_scheme(url)
    if scheme in REDIS_SCHEMES:
        return RedisStore(connect(url, shown(url)), shown(url), prefix, limits, clock)
    return SqlStore(create(url, shown(url)), shown(url), limits, clock)


def require_known_scheme(url: str) -> str:
    """Validate and return the scheme of a store URL, without connecting.

    Raises:
        StoreUrlError: The scheme is unsupported.
    """
    scheme = url.partition("://")[0].lower()
    if scheme not in (*REDIS_SCHEMES, *SQL_SCHEMES):
        raise StoreUrlError(
            f"unsupported store URL scheme {scheme[:40]!r}: use one of "
            f"{', '.join(f'{scheme}://' for scheme in (*REDIS_SCHEMES, *SQL_SCHEMES))}"
        )
    return scheme


def shown(url: str) -> str:
    """Redact a URL for logs and errors: mask the password and drop the query, which may contain one."""
    try:
        parts = urlsplit(url)
    except ValueError:
        return url.partition("://")[0] + "://…"
    login, at, hosts = parts.netloc.rpartition("@")
    user, colon, _ = login.partition(":")
    netloc = f"{user}{':***' if colon else ''}{at}{hosts}"
    if parts.scheme == "sqlite":  # urlunsplit drops slashes when the host is empty
        return f"sqlite://{netloc}{parts.path}"
    return urlunsplit((parts.scheme, netloc, parts.path, "", ""))
