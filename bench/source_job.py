"""A Spark job that reads one backlog with `sluicemq.spark.read` and with Spark's plain Kafka source, in turn.

Run by spark-submit (bench.benches.source); arguments: bootstrap, the file for the result, the number of rounds,
and the Kafka topic prefix.
"""

import json
import sys
import time
from pathlib import Path

from pyspark.sql import DataFrame

import sluicemq.spark as mqtt
from sluicemq.contracts.kafka_topics import KafkaTopics

PLAIN_WITH_HEADERS = "plain Kafka read with headers"
BASIC, ALL = "topic, payload and time", "all columns"


def timed(frame: DataFrame) -> float:
    """Seconds to compute all columns of all rows."""
    began_at = time.monotonic()
    frame.write.format("noop").mode("overwrite").save()
    return time.monotonic() - began_at


def main(bootstrap: str, output: str, rounds: str, prefix: str) -> None:
    """Time each read; the first round is a warm-up."""
    spark = mqtt.session("sluicemq-bench")
    spark.sparkContext.setLogLevel("ERROR")
    source = {"kafka.bootstrap.servers": bootstrap, "subscribe": KafkaTopics(prefix).publishes}
    messages = mqtt.read(spark, kafka=bootstrap, topic_prefix=prefix)
    reads = {
        PLAIN_WITH_HEADERS: spark.read.format("kafka").options(**source, includeHeaders="true").load(),
        BASIC: messages.select("topic", "payload", "event_time"),
        ALL: messages,
    }
    seconds = [{name: timed(frame) for name, frame in reads.items()} for _ in range(int(rounds) + 1)]
    Path(output).write_text(json.dumps({name: [took[name] for took in seconds[1:]] for name in reads}))
    spark.stop()


if __name__ == "__main__":
    main(*sys.argv[1:])
