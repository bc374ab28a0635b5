"""The router's Kafka source and sink."""

from collections.abc import Mapping

from pyspark.sql import DataFrame, SparkSession
from pyspark.sql.streaming.readwriter import DataStreamWriter

from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.formats.message_topics import LARGEST_RECORD_BYTES
from sluicemq.kafka_config.source import stream_options
from sluicemq.kafka_config.spark import spark_options
from sluicemq.kafka_config.spark_timeouts import failover_options
from sluicemq.kafka_config.timeouts import CONNECT_ROUND_TRIPS, round_trip
from sluicemq.kafka_io import Kafka
from sluicemq.kafka_io.shared_clients import shared_clients

BLOCK_SECONDS = 10.0
"""How long one record for a missing Kafka topic may hold up a whole partition (I11), on a quick Kafka."""


def stream_publishes(
    spark: SparkSession,
    bootstrap: Kafka,
    topics: KafkaTopics,
    bounded: bool,
    offsets: Mapping[int, int] | None = None,
) -> DataFrame:
    """`tbmq.msg.all` as a stream.

    Args:
        spark: The session.
        bootstrap: Kafka's address.
        topics: The names of the Kafka topics.
        bounded: Whether to limit each batch, which real-time mode does not allow.
        offsets: Where to begin, for all partitions, if there is no checkpoint yet; None: at the beginning.
    """
    options = stream_options(bootstrap, topics, bounded, offsets) | running_brokers(bootstrap)
    return spark.readStream.format("kafka").options(**options).load()


def running_brokers(bootstrap: Kafka) -> dict[str, str]:
    """Options that replace a list of bootstrap servers with the brokers that this process last saw running.

    A query starts several Java clients in turn. Each picks one server, and waits out its timeout if that machine is
    lost. A single server is kept, because it may be a load balancer.
    """
    clients = shared_clients(bootstrap)
    if "," in clients.connection.bootstrap and (brokers := clients.queries.brokers):
        return {"kafka.bootstrap.servers": ",".join(sorted(brokers.values()))}
    return {}


def block_seconds(bootstrap: Kafka) -> float:
    """How long a new producer may wait for a topic's metadata, which includes connecting."""
    # Bounded, because the producer keeps its limit when Kafka is quick again.
    return min(round_trip(bootstrap).limit(BLOCK_SECONDS, CONNECT_ROUND_TRIPS), 3 * BLOCK_SECONDS)


def sink_options(bootstrap: Kafka, block: float = BLOCK_SECONDS) -> dict[str, str]:
    """Producer options for routed records; `block` is from `block_seconds`."""
    return {
        **spark_options(bootstrap),
        **failover_options(bootstrap),
        "kafka.acks": "all",
        # With one request in flight, a batch is sent only after its predecessor is acknowledged. A request that timed
        # out but is still appended can then only add duplicates, which consumers drop (I3, I4). Idempotence is off:
        # a broker that was fenced can expect other sequence numbers, and the producer would retry one batch forever.
        "kafka.enable.idempotence": "false",
        "kafka.max.in.flight.requests.per.connection": "1",
        # Send immediately; under load, batches still form while a request is in flight.
        "kafka.linger.ms": "0",
        "kafka.batch.size": str(128 << 10),
        # Larger than any record that the plan lets through (I11).
        "kafka.max.request.size": str(LARGEST_RECORD_BYTES),
        "kafka.max.block.ms": str(round(1_000 * block)),
        # Never expire a record. The producer would continue with the next one, and consumers would later drop the
        # rewritten record as a duplicate, because its offset is below the highest they have seen.
        "kafka.delivery.timeout.ms": str(2**31 - 1),
    }


def write_records(
    records: DataFrame, bootstrap: Kafka, checkpoint: str, block: float = BLOCK_SECONDS
) -> DataStreamWriter:
    """A writer of routed records; the trigger is still to be chosen."""
    return (
        records.writeStream.format("kafka")
        .options(**sink_options(bootstrap, block) | running_brokers(bootstrap))
        .option("checkpointLocation", checkpoint)
        # The only mode that real-time mode supports; without aggregates it equals append.
        .outputMode("update")
    )
