"""A Spark job that converts backlogs of payloads with `sluicemq.spark` and with Spark's `from_json`, in turn.

Run by spark-submit (bench.benches.payloads); arguments: bootstrap, the file for the result, the number of
rounds, and the Kafka topic prefix of the Sparkplug B messages.
"""

import json
import sys
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

import sluicemq.spark as mqtt
from bench.source_job import timed
from sluicemq.contracts.kafka_topics import KafkaTopics

PEER, SPARKPLUG = "from_json", "Sparkplug B"
OTHER_CASE, QUOTED = "flat, names in another letter case", "flat, quoted numbers and ON"
CASES = {
    "flat": "flat",
    "nested (LoRaWAN)": "nested",
    "200 fields": "wide",
    "200 nested tags (OPC UA)": "tags",
    "200 nested tags, one message": "single",
    OTHER_CASE: "cased",
    QUOTED: "quoted",
}
"""The Kafka topic prefix of each case's backlog."""
_FLAT = "time timestamp, celsius double, humidity double, battery int, state string"
_SCHEMAS = {
    "flat": (_FLAT, _FLAT),
    "cased": (_FLAT.upper(), _FLAT),
    "quoted": (
        _FLAT.replace("string", "boolean"),
        "time timestamp, celsius string, humidity string, battery string, state string",
    ),
}
"""Ours, and one with which the peer reads the same fields. The other backlogs' schemas are inferred."""


def _seconds(build: Callable[[], DataFrame]) -> float:
    began_at = time.monotonic()
    timed(build())
    return time.monotonic() - began_at


def _fail_if(flagged: str) -> Column:
    return F.expr(f"IF({flagged}, raise_error('a valid payload was flagged'), 0)")


def main(bootstrap: str, output: str, rounds: str, sparkplug_prefix: str) -> None:
    """Time each conversion, from the call that builds its plan; the first round is a warm-up."""
    spark = mqtt.session("sluicemq-bench")
    spark.sparkContext.setLogLevel("ERROR")

    def peer(prefix: str, schema: str) -> DataFrame:
        source = {"kafka.bootstrap.servers": bootstrap, "subscribe": KafkaTopics(prefix).publishes}
        records = spark.read.format("kafka").options(**source, includeHeaders=True).load()
        return records.select(F.col("key").cast("string"), F.from_json(F.col("value").cast("string"), schema))

    def typed(prefix: str, schema: str) -> DataFrame:
        messages = mqtt.read(spark, schema=schema, kafka=bootstrap, topic_prefix=prefix)
        return messages.select("topic", "data", _fail_if("size(errors) > 0"))

    def sparkplug() -> DataFrame:
        metrics = mqtt.sparkplug_metrics(mqtt.read(spark, kafka=bootstrap, topic_prefix=sparkplug_prefix))
        return metrics.select("*", _fail_if("error IS NOT NULL OR NOT in_sequence"))

    reads: dict[str, Callable[[], DataFrame]] = {SPARKPLUG: sparkplug}
    for name, prefix in CASES.items():
        if prefix in _SCHEMAS:
            ours, theirs = _SCHEMAS[prefix]
        else:
            ours = theirs = mqtt.infer_schema(spark, samples=50, kafka=bootstrap, topic_prefix=prefix)
        reads[f"{PEER} {prefix}"] = partial(peer, prefix, theirs)
        reads[name] = partial(typed, prefix, ours)
    seconds: dict[str, list[float]] = {name: [] for name in reads}
    for number in range(int(rounds) + 1):
        for name, build in reads.items():
            seconds[name].append(_seconds(build))
            sys.stderr.write(f"round {number}, {name}: {seconds[name][-1]:.2f} s\n")
    Path(output).write_text(json.dumps({name: some[1:] for name, some in seconds.items()}))
    spark.stop()


if __name__ == "__main__":
    main(*sys.argv[1:])
