"""A Spark job that converts one backlog of payloads with `sluicemq.spark` and with Spark's `from_json`, in turn.

Run by spark-submit (bench.benches.payloads); arguments: bootstrap, a folder, the file for the result, the number of
rounds, and the Kafka topic prefixes of the JSON and the Sparkplug B messages.
"""

from __future__ import annotations

import json
import sys
from pathlib import Path

from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

import sluicemq.spark as mqtt
from bench.replay_job import timed
from contracts.kafka_topics import KafkaTopics

PLAIN, PLAIN_WITH_HEADERS = "from_json", "from_json on a read with headers"
TYPED, OTHER_CASE, SPARKPLUG = "typed JSON", "typed JSON, names in another letter case", "Sparkplug B"
_SCHEMA = "time timestamp, celsius double, humidity double, battery int, state string"


def main(bootstrap: str, _folder: str, output: str, rounds: str, prefix: str, sparkplug_prefix: str) -> None:
    """Time each conversion; the first round is a warm-up."""
    spark = mqtt.session("sluicemq-bench")
    spark.sparkContext.setLogLevel("ERROR")
    source = {"kafka.bootstrap.servers": bootstrap, "subscribe": KafkaTopics(prefix).publishes}
    plain = [F.col("key").cast("string"), F.from_json(F.col("value").cast("string"), _SCHEMA)]
    typed = ["topic", "data", "errors"]
    reads = {
        PLAIN: spark.read.format("kafka").options(**source).load().select(plain),
        PLAIN_WITH_HEADERS: spark.read.format("kafka")
        .options(**source, includeHeaders=True)
        .load()
        .select(plain),
        TYPED: mqtt.read(spark, schema=_SCHEMA, kafka=bootstrap, topic_prefix=prefix).select(typed),
        OTHER_CASE: mqtt.read(spark, schema=_SCHEMA.upper(), kafka=bootstrap, topic_prefix=prefix).select(
            typed
        ),
        SPARKPLUG: mqtt.sparkplug_metrics(mqtt.read(spark, kafka=bootstrap, topic_prefix=sparkplug_prefix)),
    }
    seconds = [{name: timed(frame) for name, frame in reads.items()} for _ in range(int(rounds) + 1)]
    for name, flagged in ((TYPED, "size(errors) > 0"), (SPARKPLUG, "error IS NOT NULL OR NOT in_sequence")):
        if not reads[name].where(flagged).isEmpty():
            raise RuntimeError(f"{name}: a valid payload was flagged")
    Path(output).write_text(json.dumps({name: [one[name] for one in seconds[1:]] for name in reads}))
    spark.stop()


if __name__ == "__main__":
    main(*sys.argv[1:])
