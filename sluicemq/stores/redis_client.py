"""Connects to Redis or Valkey by URL: standalone, Sentinel or Cluster."""

import ssl
from typing import Any
from urllib.parse import parse_qsl, unquote, urlsplit

import redis
from redis.backoff import ExponentialBackoff
from redis.cluster import ClusterNode, RedisCluster
from redis.exceptions import RedisClusterException
from redis.retry import Retry
from redis.sentinel import Sentinel

from sluicemq.stores.errors import StoreUnavailableError, StoreUrlError

FAILURES = (redis.RedisError, RedisClusterException, OSError)
"""Connection and command failures. RedisClusterException is not a subclass of RedisError."""

_PORT, _SENTINEL_PORT = 6379, 26379
_TLS_OPTIONS = ("ssl_ca_certs", "ssl_certfile", "ssl_keyfile", "ssl_check_hostname")
_TLS_SETTINGS: dict[str, Any] = {"ssl_exclude_verify_flags": [ssl.VERIFY_X509_STRICT]}
"""As in `sluicemq.configuration.tls`."""
_SENTINEL_OPTIONS = ("sentinel_username", "sentinel_password")
_SENTINEL_TIMEOUTS = {"socket_timeout": 2, "socket_connect_timeout": 2}
"""Seconds. A sentinel answers from memory, and the next one can answer instead."""


def connect(url: str, shown_url: str) -> redis.Redis | RedisCluster:
    """Create a thread-safe client and ping the server.

    Raises:
        StoreUrlError: The URL has none of the forms listed in `open_store`.
        StoreUnavailableError: The server is unavailable.
    """
    kind = url.partition("://")[0].lower().partition("+")[2]
    try:
        connecting = {"": _single, "sentinel": _master, "cluster": _cluster}
        client: redis.Redis | RedisCluster = connecting[kind](url)
        client.ping()
    except StoreUrlError:
        raise
    except FAILURES as error:
        raise StoreUnavailableError(shown_url, reason(error)) from error
    except ValueError as error:
        raise StoreUrlError(f"invalid store URL {shown_url}: {error}") from error
    return client


def eviction_policy(client: Any) -> str | None:
    """The policy by which any of the servers evicts keys; None if none does, or if this user may not ask."""
    try:
        # INFO, because managed services disable CONFIG.
        if isinstance(client, RedisCluster):
            cluster: Any = client
            servers = [cluster.info("memory", target_nodes=node) for node in cluster.get_primaries()]
        else:
            servers = [client.info("memory")]
    except redis.ResponseError:
        return None
    policies = {server.get("maxmemory_policy") for server in servers if server.get("maxmemory") != 0}
    return min(policies - {None, "noeviction"}, default=None)


def is_full(error: Exception) -> bool:
    """Whether the server has reached `maxmemory`. Within a script, Redis 6.2 reports that as a general error."""
    return isinstance(error, redis.OutOfMemoryError) or "-OOM " in str(error)


def leave_replica(client: redis.Redis | RedisCluster, error: Exception) -> None:
    """Disconnect if the error shows that the server was demoted, so that the next request finds the new primary."""
    # By its text, because Redis 6.2 wraps the errors of a script. A cluster redirects its clients itself.
    is_replica = "read only replica" in str(error) or "Link with MASTER is down" in str(error)
    if isinstance(client, redis.Redis) and is_replica:
        client.connection_pool.disconnect(inuse_connections=False)


def reason(error: Exception) -> str:
    """The first line of the library's error message, with the remedy for a certificate that lacks an address."""
    line = (str(error).splitlines() or [type(error).__name__])[0]
    if "IP address mismatch" in line:
        line += "; use host names in the URL and have the servers announce them (docs/persistence.md#redis-over-tls)"
    elif "TTL exhausted" in line or "rehashing of slot" in line:
        line += " The cluster may be moving this partition's slot; that ends with the reshard, and nothing is lost"
    return line


def _settings(
    retried: tuple[type[Exception], ...] = (redis.ConnectionError, redis.TimeoutError, TimeoutError),
) -> dict[str, Any]:
    return {
        # Even a batch of large messages takes only seconds; after that, assume the server is down.
        "socket_timeout": 10,
        "socket_connect_timeout": 5,
        # Two quick retries replace pooled connections after a server restart. The caller handles longer outages.
        "retry": Retry(ExponentialBackoff(cap=0.5, base=0.05), 2, retried),
    }


def _single(url: str) -> redis.Redis | RedisCluster:
    tls = _TLS_SETTINGS if url.lower().startswith("rediss") else {}
    return redis.Redis.from_url(url, **_settings(), **tls)


def _master(url: str) -> redis.Redis | RedisCluster:
    hosts, path, login, options = _split_url(url, _SENTINEL_PORT, (*_TLS_OPTIONS, *_SENTINEL_OPTIONS))
    service, _, database = path.partition("/")
    if not service or not (database or "0").isdigit():
        raise StoreUrlError("invalid Sentinel URL: end it with /service or /service/database")
    own = {name.removeprefix("sentinel_"): options.pop(name) for name in _SENTINEL_OPTIONS if name in options}
    # redis-py retries at the same address. After a timeout, only another sentinel or a newly named primary can help.
    settings = {**_settings(retried=(redis.ConnectionError,)), **options}
    sentinels: Any = Sentinel  # untyped in redis-py
    found = sentinels(hosts, sentinel_kwargs={**settings, **_SENTINEL_TIMEOUTS, **own}, **settings, **login)
    master: redis.Redis = found.master_for(service, db=int(database or 0))
    return master


def _cluster(url: str) -> redis.Redis | RedisCluster:
    hosts, path, login, options = _split_url(url, _PORT, _TLS_OPTIONS)
    if path:
        raise StoreUrlError("Redis Cluster has no databases: remove the path from the URL")
    node: Any = ClusterNode  # untyped in redis-py
    nodes = [node(host, port) for host, port in hosts]
    return RedisCluster(startup_nodes=nodes, **_settings(), **login, **options)


def _split_url(
    url: str, default_port: int, known: tuple[str, ...]
) -> tuple[list[tuple[str, int]], str, dict[str, Any], dict[str, Any]]:
    """Split a multi-host URL into hosts, path, credentials and options."""
    parts = urlsplit(url)
    login_text, _, hosts_text = parts.netloc.rpartition("@")
    user, _, password = login_text.partition(":")
    hosts = []
    for text in hosts_text.split(","):
        host = text
        port = str(default_port)
        if ":" in text and not text.endswith("]"):  # [::1] has colons of its own
            host, _, port = text.rpartition(":")
        if not host or not port.isdigit():
            raise StoreUrlError("invalid host in the store URL: use host:port, separated by commas")
        hosts.append((host.strip("[]"), int(port)))
    options: dict[str, Any] = dict(parse_qsl(parts.query))
    for name in options:
        if name not in known:
            raise StoreUrlError(f"unknown store URL option {name}: use one of {', '.join(known)}")
    if "ssl_check_hostname" in options:
        if not parts.scheme.startswith("rediss"):
            raise StoreUrlError("ssl_check_hostname needs TLS: begin the store URL with rediss")
        if (is_checked := options["ssl_check_hostname"].lower()) not in ("true", "false"):
            raise StoreUrlError("invalid ssl_check_hostname in the store URL: use true or false")
        options["ssl_check_hostname"] = is_checked == "true"
    if parts.scheme.startswith("rediss"):
        options |= {"ssl": True, **_TLS_SETTINGS}
    login = {"username": unquote(user) or None, "password": unquote(password) or None}
    return hosts, parts.path.strip("/"), login, options
