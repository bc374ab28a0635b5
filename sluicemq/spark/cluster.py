"""The arguments that select a cluster."""

from __future__ import annotations

import os
from pathlib import Path
from typing import TypedDict

from sluicemq.formats.message_topics import DEFAULT_PREFIX, MessageTopics
from sluicemq.kafka_config.connection import CONFIG_VARIABLE, KafkaConnection
from sluicemq.kafka_config.errors import NoServersError


class Cluster(TypedDict, total=False):
    """Keyword arguments that select a cluster."""

    kafka: str | None
    """Bootstrap servers; by default `TB_KAFKA_SERVERS`, or those in `kafka_config`."""
    kafka_config: str | Path | None
    """A client.properties file on the driver, with TLS and SASL settings; by default `SLUICEMQ_KAFKA_CONFIG`."""
    topic_prefix: str | None
    """The prefix of the Kafka topics; by default `TB_KAFKA_TOPIC_PREFIX`, or `tbmq`."""


def load_cluster(cluster: Cluster) -> tuple[KafkaConnection, MessageTopics]:
    """Apply the defaults, without contacting Kafka. Raises `TypeError` for an unknown argument."""
    _check_names(cluster)
    prefix = (
        cluster.get("topic_prefix")
        or os.environ.get("TB_KAFKA_TOPIC_PREFIX")
        or os.environ.get("TB_KAFKA_PREFIX", "").removesuffix(".")
        or DEFAULT_PREFIX
    )
    try:
        return KafkaConnection.load(_servers(cluster), cluster.get("kafka_config")), MessageTopics(prefix)
    except NoServersError:
        raise NoServersError(
            'No Kafka bootstrap servers: pass kafka="HOST:PORT", or a kafka_config= file with bootstrap.servers.'
        ) from None


def has_kafka(cluster: Cluster) -> bool:
    """Whether an argument or the environment names a Kafka cluster."""
    _check_names(cluster)
    return bool(_servers(cluster) or cluster.get("kafka_config") or os.environ.get(CONFIG_VARIABLE))


def _servers(cluster: Cluster) -> str | None:
    return cluster.get("kafka") or os.environ.get("TB_KAFKA_SERVERS")


def _check_names(cluster: Cluster) -> None:
    if unknown := sorted(set(cluster).difference(Cluster.__annotations__)):
        raise TypeError(f"unexpected keyword argument {unknown[0]!r}")
