"""Reads several of the node's own topics over one consumer."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Mapping
from itertools import groupby
from typing import Any

from contracts.kafka_topics import KafkaTopics
from kafkaio import Kafka, KafkaException, Message, TopicPartition
from kafkaio.batches import Batch
from kafkaio.clients import START_TIMEOUT
from kafkaio.errors import KafkaNotReadyError
from kafkaio.offsets import Offsets
from kafkaio.reader import LogReader


class Downlinks:
    """Passes each topic's records to the component that follows it."""

    def __init__(
        self, kafka: Kafka, name: str, topics: Iterable[str], overrides: Mapping[str, Any] | None = None
    ) -> None:
        self.starts = dict.fromkeys(topics, 0)
        """By topic; see `skip_to_ends`."""
        self._takers: dict[str | None, Callable[[list[Message]], None]] = {}
        self._reader = LogReader(
            kafka, name, self._take, loop=asyncio.get_running_loop(), overrides=overrides
        )

    def follow(self, topic: str, take: Callable[[list[Message]], None]) -> None:
        """Call `take` in the event loop with the records of a topic. An exception in it ends the process (I16)."""
        self._takers[topic] = take

    def start(self) -> None:
        """Start reading all topics, because one that is added later would wait for the fetch in flight."""
        self._reader.start(TopicPartition(topic, 0, offset) for topic, offset in self.starts.items())

    def stop(self) -> None:
        """Stop reading. Blocks."""
        self._reader.stop()

    def _take(self, batch: Batch) -> None:
        for topic, records in groupby(batch.records, Message.topic):
            if take := self._takers.get(topic):  # until then, the node has no clients
                take(list(records))


def open_downlinks(
    kafka: Kafka,
    topics: KafkaTopics,
    node: str,
    own: Iterable[str],
    overrides: Mapping[str, Any] | None = None,
) -> tuple[Downlinks, Downlinks]:
    """The readers for messages and for answers, which share the topics in `own`. They do not connect yet."""
    routed = (topics.downlink(node), topics.share_downlink(node), topics.persisted_downlink(node))
    answers = [topic for topic in own if topic not in routed]
    return Downlinks(kafka, "messages", routed, overrides), Downlinks(kafka, "control", answers, overrides)


def skip_to_ends(kafka: Kafka, *readers: Downlinks) -> None:
    """Before `start`, skip the records for earlier incarnations. Blocks; raises `KafkaNotReadyError`."""
    try:
        with Offsets(kafka, timeout=START_TIMEOUT) as offsets:
            ends = offsets.ends_of([(topic, 0) for reader in readers for topic in reader.starts])
    except KafkaException as error:
        raise KafkaNotReadyError(
            f"Cannot read this node's topics: {error.args[0].str()}. Check Kafka at {kafka}."
        ) from None
    for reader in readers:
        reader.starts = {topic: ends[topic, 0] for topic in reader.starts}
