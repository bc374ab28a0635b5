"""Constructs every librdkafka client, so that all of them agree on security, timeouts and durability.

Pass `logged=True` only for a client that is polled regularly: librdkafka queues its log lines until the next poll.
"""

from collections.abc import Mapping
from typing import Any

from confluent_kafka import Consumer, Producer
from confluent_kafka.admin import AdminClient

from sluicemq.formats.message_topics import (
    LARGEST_RECORD_BYTES,
    MAX_PUBLISH_RECORD_BYTES,
    MAX_ROUTED_RECORD_BYTES,
)
from sluicemq.kafka_config.connection import Kafka, KafkaConnection, resolve
from sluicemq.kafka_config.security import AwsIamLogin, OAuthLogin, PasswordLogin
from sluicemq.kafka_io.aws_iam import iam_token
from sluicemq.kafka_io.client_log import LOGGED, QUIET

Config = Mapping[str, Any]
"""Properties by librdkafka's names."""

READER_GROUP = "sluicemq-gateway"
"""confluent-kafka requires a group id even for manual assignment. Nobody joins this group or commits to it."""
READER_SETTINGS: dict[str, str | int | float | bool] = {
    "enable.partition.eof": True,
    "fetch.error.backoff.ms": 100,
}
"""Overrides for a consumer with manually assigned partitions."""
MAX_IN_FLIGHT = 32
"""A best-effort producer's unanswered requests to a broker, which serves them one by one.

Further records gather in batches. With librdkafka's default of a million, a busy broker falls ever further behind.
"""

_PRODUCER = {
    "acks": "all",
    "enable.idempotence": True,
    "message.timeout.ms": 0,  # retry forever: a record that was given up could be overtaken (I1, I3)
    "message.max.bytes": MAX_PUBLISH_RECORD_BYTES,
    "partitioner": "murmur2_random",  # Java's, so that all writers put a key in the same partition
    "queue.buffering.max.messages": 100_000,
    "queue.buffering.max.kbytes": 65_536,
    "linger.ms": 0,
}
_TRANSACTIONAL_PRODUCER: dict[str, Any] = {
    "transaction.timeout.ms": 30_000,
    "message.max.bytes": LARGEST_RECORD_BYTES,  # `Transaction` checks each topic's own limit
    "partitioner": "murmur2_random",
    "linger.ms": 20,  # a commit flushes at once; until then, records gather in one batch
    # A transaction that follows another closely is rejected until that one's markers are written.
    "retry.backoff.ms": 5,
    "topic.metadata.refresh.fast.interval.ms": 100,  # by default it follows retry.backoff.ms
}
PREFETCHED_RECORDS = 8
_CONSUMER = {
    "group.id": READER_GROUP,
    "enable.auto.commit": False,
    "auto.offset.reset": "earliest",  # skip only what retention has deleted
    "isolation.level": "read_committed",
    "fetch.max.bytes": 4 << 20,  # Kafka exceeds this and the next limit for a single larger record
    "fetch.message.max.bytes": MAX_ROUTED_RECORD_BYTES,
    # Above either limit it fetches no more. librdkafka counts only the bytes of values, but properties and wills are
    # in headers. So the count is low too, and a reader under back-pressure holds little more than one fetch (I24).
    "queued.max.messages.kbytes": 4_096,
    "queued.min.messages": PREFETCHED_RECORDS,
    "fetch.queue.backoff.ms": 5,  # how often it looks whether a full queue has room again; the default is 1 s
}


def new_producer(kafka: Kafka, overrides: Config | None = None, *, logged: bool = False) -> Producer:
    """An idempotent producer that retries until all in-sync replicas have the record."""
    return Producer(_producer_config(resolve(kafka), logged) | _PRODUCER | dict(overrides or {}))


def new_best_effort_producer(kafka: Kafka, overrides: Config | None = None) -> Producer:
    """A producer that gives a record up after the request timeout, and may repeat or reorder records."""
    connection = resolve(kafka)
    # A recreated topic can be fatal to an idempotent producer.
    settings = {
        "enable.idempotence": False,
        "message.timeout.ms": connection.timeout_ms,
        "max.in.flight": MAX_IN_FLIGHT,
    }
    return new_producer(connection, settings | dict(overrides or {}))


def new_transactional_producer(
    kafka: Kafka, transactional_id: str, overrides: Config | None = None
) -> Producer:
    """A producer whose `init_transactions` fences earlier producers with the same id."""
    config = _producer_config(resolve(kafka), logged=False) | _TRANSACTIONAL_PRODUCER | dict(overrides or {})
    # librdkafka rejects a request timeout that is not shorter than the transaction's.
    config["socket.timeout.ms"] = min(config["socket.timeout.ms"], config["transaction.timeout.ms"] - 100)
    return Producer(config | {"transactional.id": transactional_id})


def new_consumer(kafka: Kafka, overrides: Config | None = None, *, logged: bool = False) -> Consumer:
    """A read_committed consumer for manual assignment or, with `group_settings`, a member of a group."""
    return Consumer(_common_config(resolve(kafka), logged) | _CONSUMER | dict(overrides or {}))


def new_admin(kafka: Kafka, overrides: Config | None = None, *, logged: bool = False) -> AdminClient:
    """An admin client; keep a reference to it until its futures are done."""
    return AdminClient(_common_config(resolve(kafka), logged) | dict(overrides or {}))


def group_settings(group: str, name: str, session_timeout_ms: int) -> dict[str, Any]:
    """Overrides for a group member that keeps its partitions through a rebalance."""
    return {
        "group.id": group,
        "client.id": name,
        "partition.assignment.strategy": "cooperative-sticky",
        "session.timeout.ms": session_timeout_ms,
        "heartbeat.interval.ms": 500,  # heartbeat responses announce a rebalance
        # Longer than a batch takes, but short: a coordinator that restarts waits this long for members that have since
        # rejoined under new ids, and meanwhile no partition has an owner.
        "max.poll.interval.ms": max(15_000, session_timeout_ms),
        # The group's leader joins again if a periodic refresh is answered while it assigns, which a slow Kafka makes
        # likely. `GroupWorker` looks for new partition leaders itself.
        "topic.metadata.refresh.interval.ms": 30_000,
    }


def _producer_config(connection: KafkaConnection, logged: bool) -> dict[str, Any]:
    return _common_config(connection, logged) | {"compression.type": connection.compression or "none"}


def _common_config(connection: KafkaConnection, logged: bool) -> dict[str, Any]:
    return {
        **(LOGGED if logged else QUIET),
        **_security_config(connection),
        "bootstrap.servers": connection.bootstrap,
        "allow.auto.create.topics": False,  # such a topic would be neither compacted nor replicated
        "log.connection.close": False,
        # A client without any connection tries again after half of this, however often it has failed.
        "reconnect.backoff.ms": 1_000,
        "reconnect.backoff.max.ms": 2_000,
        "socket.timeout.ms": connection.timeout_ms,
        "connections.max.idle.ms": connection.idle_ms,
        # TLS and SASL take eight round trips.
        "socket.connection.setup.timeout.ms": 3 * connection.timeout_ms,
        # Only a refresh reveals that a frozen broker has lost its partitions; the default is five minutes.
        "topic.metadata.refresh.interval.ms": 2_000,
        "metadata.max.age.ms": 900_000,  # by default three refreshes, so any stall would empty the cache
    }


def _security_config(connection: KafkaConnection) -> dict[str, Any]:
    config: dict[str, Any] = {"security.protocol": connection.protocol}
    if tls := connection.tls:
        config |= {
            "ssl.ca.pem": tls.authorities,
            "ssl.certificate.pem": tls.certificate,
            "ssl.key.pem": tls.key,
            "ssl.endpoint.identification.algorithm": "https" if tls.verify_hostname else "none",
        }
    match connection.login:
        case PasswordLogin(mechanism, username, password):
            config |= {"sasl.mechanism": mechanism, "sasl.username": username, "sasl.password": password}
        case OAuthLogin() as login:
            config |= {
                "sasl.mechanism": login.mechanism,
                "sasl.oauthbearer.method": "oidc",
                "sasl.oauthbearer.token.endpoint.url": login.token_url,
                "sasl.oauthbearer.client.id": login.client_id,
                "sasl.oauthbearer.client.secret": login.client_secret,
                "sasl.oauthbearer.scope": login.scope,
                "sasl.oauthbearer.extensions": ",".join(map("=".join, login.extensions)),
            }
        case AwsIamLogin() as login:
            iam_token(login, connection.bootstrap)  # raises the cause, which librdkafka would hide
            # librdkafka calls it in a thread of its own, so a client that is never polled renews its token too.
            config |= {
                "sasl.mechanism": "OAUTHBEARER",
                "oauth_cb": lambda _: iam_token(login, connection.bootstrap),
            }
    return {name: value for name, value in config.items() if value}
