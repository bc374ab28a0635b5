"""The Spark job behind `sluicemq hooks check`: validates a hooks file and applies it to recent messages.

It writes nothing to Kafka. Its result is a JSON file with `error`, or with `messages` and `warnings`.
"""

import argparse
import json
import sys
from collections import defaultdict
from dataclasses import replace
from pathlib import Path
from typing import Any

from py4j.protocol import Py4JJavaError  # type: ignore[import-untyped]
from pyspark.errors import PySparkException
from pyspark.sql import DataFrame, Row, SparkSession
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from routing.failures import Failure
from routing.hooks.hooks import Hooks
from routing.hooks.reports import KAFKA_ONLY
from sluicemq.columns.filters import NamedFilter
from sluicemq.columns.messages import without_probes
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.routed_record import RULE_STRIDE, RULES, is_of_rule, partition_at_source
from sluicemq.formats import headers as h
from sluicemq.formats.errors import ContractError
from sluicemq.kafka_config.errors import KafkaIOError
from sluicemq.kafka_io import KafkaConnection
from sluicemq.replay.records import read_range
from sluicemq.router_steps.publishes import read_publishes
from sluicemq.routes.errors import RoutingError
from sluicemq.routes.kafka import RouteLog

SEARCHED_RECORDS = 100_000
"""How far back each partition is searched."""


def recent_records(
    spark: SparkSession, kafka: KafkaConnection, topics: KafkaTopics, filter: str, count: int
) -> DataFrame:
    """The newest records of `tbmq.msg.all` that match a filter."""
    log = RouteLog(kafka, topics.publishes)
    ends = log.ends()
    starts = {number: max(start, ends[number] - SEARCHED_RECORDS) for number, start in log.starts().items()}
    records = without_probes(read_range(spark, kafka, topics, starts, ends))
    matching = records.where(NamedFilter.parse(filter).matches(F.col("key").cast("string")))
    return matching.orderBy(F.desc("timestamp"), F.desc("offset")).limit(count).localCheckpoint()


def effects(hooks: Hooks, records: DataFrame) -> list[dict[str, Any]]:
    """For each message, oldest first, what the hooks do to it.

    That is `published`, `routed` (None if dropped), the output of rules in `derived`,
    and the hooks that fail on it in `failures` (sluicemq.contracts.hook_failure_record).
    """
    rules = {rule.number: rule for rule in hooks.configuration.rules}
    routed: dict[tuple[int, int], dict[str, Any]] = {}
    derived: dict[tuple[int, int], list[dict[str, Any]]] = defaultdict(list)
    failures: dict[tuple[int, int], list[dict[str, Any]]] = defaultdict(list)
    for row in replace(hooks, reports_to="unused").publishes(records, exact_guard=False).collect():
        if row.topic.startswith(KAFKA_ONLY) and not is_of_rule(row.partition):
            failures[row.partition, row.offset].append(json.loads(row.value))
        elif is_of_rule(row.partition):
            rule = rules[(row.partition - RULES) // RULE_STRIDE]
            output = _message(row) | {"rule": rule.name, "kafka_topic": rule.kafka_topic}
            derived[partition_at_source(row.partition), row.offset].append(output)
        else:
            routed[row.partition, row.offset] = _message(row)
    return [
        {
            "published": _message(row),
            "routed": routed.get((row.partition, row.offset)),
            "derived": derived[row.partition, row.offset],
            "failures": failures[row.partition, row.offset],
        }
        for row in read_publishes(records, kept=["timestamp"]).orderBy("timestamp", "offset").collect()
    ]


def _message(row: Row) -> dict[str, Any]:
    return {
        "topic": row.topic.lstrip("\0"),
        "payload": _text(row.value),
        "user_properties": [
            [name.removeprefix(h.USER_PROPERTY), _text(value)]
            for name, value in row.headers
            if name.startswith(h.USER_PROPERTY)
        ],
    }


def _text(value: bytes | None) -> str:
    return bytes(value or b"").decode(errors="backslashreplace")


def main() -> int:
    """Run the job."""
    parser = argparse.ArgumentParser()
    for name in ("--hooks", "--result", "--topic-prefix", "--topic", "--kafka", "--kafka-config"):
        parser.add_argument(name)
    parser.add_argument("--last", type=int)
    given = parser.parse_args()
    topics = KafkaTopics(given.topic_prefix)
    result: dict[str, Any] = {"messages": []}
    with SparkSession.builder.appName("sluicemq-hooks-check").getOrCreate() as spark:
        spark.sparkContext.setLogLevel("FATAL")
        try:
            hooks = Hooks.load(spark, Path(given.hooks), topics)
            result["warnings"] = hooks.configuration.warnings
            if given.kafka:
                kafka = KafkaConnection.load(given.kafka, given.kafka_config)
                result["messages"] = effects(
                    hooks, recent_records(spark, kafka, topics, given.topic, given.last)
                )
        except (RoutingError, KafkaIOError, ContractError) as error:
            result = {"error": str(error)}
        except (PySparkException, Py4JJavaError) as error:
            result = {"error": Failure.of(error).summary}
    Path(given.result).write_text(json.dumps(result))
    return 0


if __name__ == "__main__":
    sys.exit(main())
