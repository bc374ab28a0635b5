"""Builds records, and reads what the library wrote."""

from datetime import UTC, datetime

from sluicemq.columns.headers import HEADERS_DDL
from sluicemq.contracts.publish_record import decode

COLUMNS = (
    "topic string, payload string, qos int, retain boolean, message_expiry long, payload_format int,"
    " content_type string, response_topic string, correlation_data binary, user_properties map<string,string>"
)
NOW = {"availableNow": True}
CAME_AT = datetime(2026, 12, 26, 9, tzinfo=UTC)
_RECORD = {"key": b"t", "value": b"", "headers": [], "partition": 0, "offset": 0, "timestamp": CAME_AT}
_RECORDS = (
    f"key binary, value binary, headers {HEADERS_DDL}, partition int, offset bigint, timestamp timestamp"
)


def records(spark, *fields):
    """Records of the log, with rising offsets, from the fields that matter."""
    rows = [tuple((_RECORD | {"offset": offset} | given).values()) for offset, given in enumerate(fields)]
    return spark.createDataFrame(rows, _RECORDS)


def publish(broker, *topics):
    for topic in topics:
        broker.publish(topic, topic.encode())
    broker.flush()


def inbox(broker):
    """The inbox's messages, in order for each topic."""
    name = broker.topics.inbox
    partitions = broker.admin.list_topics(name).topics[name].partitions
    found = [record for number in partitions for record in broker.records_so_far(name, number)]
    return sorted(
        (decode(record.key, record.value, record.headers) for record in found),
        key=lambda message: message.topic,
    )


def drain(stream, folder):
    """Start a query from its checkpoint, process what is there, and return all rows that it has ever written."""
    writer = stream.writeStream.option("checkpointLocation", str(folder / "checkpoint")).trigger(**NOW)
    writer.format("parquet").start(str(folder / "rows")).awaitTermination()
    return stream.sparkSession.read.schema(stream.schema).parquet(str(folder / "rows")).collect()
