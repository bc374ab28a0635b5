"""Checks at startup that Kafka accepts this client.

Kafka clients retry a failed handshake or login forever, so without this check a wrong password looks like a timeout.
"""

import logging
import time
from collections.abc import Collection

from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.admin import AdminClient

from sluicemq.kafka_config.connection import Kafka, KafkaConnection, resolve
from sluicemq.kafka_config.errors import KafkaAccessError, KafkaNotReadyError
from sluicemq.kafka_config.security import AwsIamLogin, OAuthLogin
from sluicemq.kafka_config.timeouts import round_trip
from sluicemq.kafka_io.admin.acls import missing_group_acls, missing_topic_acls, missing_transaction_acls
from sluicemq.kafka_io.clients import READER_GROUP, new_admin
from sluicemq.kafka_io.shared_clients import shared_clients
lazy from sluicemq.kafka_io.admin.oauth import fetch_token

log = logging.getLogger(__name__)

_FIRST_ATTEMPT = 0.3  # seconds; later attempts are longer, for a slow Kafka
_ANY_TOPIC = "__consumer_offsets"  # asking for one keeps the answer small
_HUNG_UP = (KafkaError._ALL_BROKERS_DOWN, KafkaError._SSL, KafkaError._BAD_MSG)
"""All that librdkafka reports of a broker that accepts a connection and closes it; a refusal has another code."""
_ACLS_SHOWN = 6


def check_access(
    kafka: Kafka,
    *,
    read: Collection[str] = (),
    write: Collection[str] = (),
    groups: Collection[str] = (),
    transactional_ids: Collection[str] = (),
) -> bool:
    """Connect once, and check the ACLs of the given topics, groups and transactional ids.

    Returns:
        False if Kafka is unreachable; the caller decides whether to wait for it.

    Raises:
        KafkaAccessError: The TLS handshake or the login failed, or an ACL is missing.
    """
    connection = resolve(kafka)
    if connection.ignored:
        log.warning(
            "Ignoring these properties of %s: %s", connection.config_file, ", ".join(connection.ignored)
        )
    if isinstance(connection.login, OAuthLogin):
        try:
            fetch_token(connection.login)
        except KafkaNotReadyError as error:
            log.warning("%s", error)
            return False
    admin = _connect(connection)
    if admin is None:
        return False
    missing = list(missing_topic_acls(admin, read, write))
    if connection.login or connection.tls:  # these take a while on a new cluster, and need a principal
        missing += missing_group_acls(connection, [*groups, READER_GROUP] if read else groups)
        missing += missing_transaction_acls(connection, transactional_ids)
    if missing:
        more = f" and {len(missing) - _ACLS_SHOWN} more" if len(missing) > _ACLS_SHOWN else ""
        raise KafkaAccessError(
            f"Kafka at {connection} denied access. Missing ACLs: {', '.join(missing[:_ACLS_SHOWN])}{more}. "
            "Grant them (see docs/kafka.md), or check the topic prefix."
        )
    return True


def denied_topics(kafka: Kafka, *, read: Collection[str] = (), write: Collection[str] = ()) -> list[str]:
    """The missing ACLs, such as "Write on topic t", asked on the process's shared client."""
    return list(missing_topic_acls(shared_clients(kafka).admin, read, write))


def _connect(connection: KafkaConnection) -> AdminClient | None:
    errors: list[KafkaError] = []
    # All brokers at once, so that a frozen one delays nothing.
    admin = new_admin(connection, {"error_cb": errors.append, "enable.sparse.connections": False})
    trip = round_trip(connection)
    began_at = time.monotonic()
    # A broker that is silent may be slow, but one that fails every connection is unreachable.
    while (waited := time.monotonic() - began_at) < (trip.request_seconds / 2 if errors else trip.patience()):
        asked_at = time.monotonic()
        try:
            admin.list_topics(_ANY_TOPIC, timeout=_FIRST_ATTEMPT + waited / 2)
        except KafkaException:
            admin.poll(0)
        else:
            trip.observe(time.monotonic() - asked_at)
            return admin
        for error in errors:
            if cause := _rejection(error, connection):
                raise KafkaAccessError(f"Cannot connect to Kafka at {connection}: {cause}.")
    if errors and all(error.code() in _HUNG_UP for error in errors):
        # Not an error: a load balancer without a healthy broker does the same.
        log.warning(
            "Kafka at %s closes %s connections; check security.protocol in --kafka-config",
            connection,
            connection.protocol,
        )
    return None


def _rejection(error: KafkaError, connection: KafkaConnection) -> str | None:
    """The cause and the remedy, if retrying cannot help."""
    text = error.str().lower()
    if "certificate verify failed" in text:
        return (
            "the broker's certificate is not trusted, has expired or is for another host name; "
            "check the address, and set ssl.truststore.location or ssl.ca.location to the cluster's CA"
        )
    if "alert" in text and ("certificate" in text or "unknown ca" in text):
        return (
            "the broker requires a client certificate from a CA that it trusts; check ssl.keystore.location"
        )
    if error.code() != KafkaError._AUTHENTICATION or connection.login is None or "local: " in text:
        return None  # librdkafka also reports a connection lost during the login as an authentication error
    if isinstance(connection.login, AwsIamLogin):
        return (
            "the broker rejected the IAM login; check that this is its IAM port, the region, and the policy"
        )
    mechanism = connection.login.mechanism
    if "handshake" in text:
        return f"the listener does not offer SASL {mechanism}; check sasl.mechanism and security.protocol"
    if isinstance(connection.login, OAuthLogin):
        return "the broker rejected the OAuth token; check its audience, issuer and scope"
    return f"{mechanism} authentication failed for user {connection.login.username!r}; check the username and password"
