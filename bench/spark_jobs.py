"""Writes a backlog of messages to Kafka, and runs a Spark job that times its reads."""

import json
import os
import subprocess
from collections.abc import Iterable
from pathlib import Path

from admin.stack.spark_submit import submit_command, submit_environment
from bench.load.process import ROOT
from bench.stacks import PARTITIONS, create_shared_topics
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.partitioner import partition_of
from sluicemq.contracts.publish_record import PublishRecord, encode_headers
from sluicemq.kafka_io.clients import new_producer
from sluicemq.kafka_io.producing import produce_blocking

_SETTINGS = {"spark.master": "local[*]", "spark.driver.memory": "2g", "spark.driver.host": "127.0.0.1"}
_SECONDS_PER_ROUND = 600

KeyedMessage = tuple[str, bytes, str]
"""Topic, payload and ordering key."""


def write_backlog(bootstrap: str, prefix: str, messages: Iterable[KeyedMessage]) -> None:
    """Write messages as a gateway would."""
    topics = KafkaTopics(prefix)
    create_shared_topics(bootstrap, topics)
    producer = new_producer(bootstrap, {"linger.ms": 20, "queue.buffering.max.messages": 500_000})
    headers = encode_headers(PublishRecord("", b"", "backlog", "gw1", 1))
    for topic, payload, key in messages:
        partition = partition_of(key.encode(), PARTITIONS)
        produce_blocking(
            producer, topics.publishes, payload, topic.encode(), headers=headers, partition=partition
        )
    if producer.flush(60):
        raise RuntimeError("timed out writing the backlog to Kafka")


def run_job(script: str, folder: Path, bootstrap: str, rounds: int, prefix: str) -> dict[str, list[float]]:
    """Run a script of this package, and return each read's seconds by round.

    As for a user's job, the JVM lacks the router's limits on its compiler and heap.
    """
    output, log = folder / "measured.json", folder / "spark.log"
    command = submit_command("bench", folder / "scratch", _SETTINGS, script)
    with log.open("wb") as sink:
        done = subprocess.run(
            [*command, bootstrap, str(output), str(rounds), prefix],
            stdout=sink,
            stderr=subprocess.STDOUT,
            env=os.environ | submit_environment() | {"PYTHONPATH": str(ROOT)},
            timeout=_SECONDS_PER_ROUND * (rounds + 1),
        )
    if done.returncode:
        raise RuntimeError(f"the Spark job failed: {log.read_text()[-2_000:]}")
    return dict(json.loads(output.read_text()))
