"""Reads any number of APPLICATIONs' topics, several hundred per consumer."""

import asyncio

from edge.gateway.delivery.applications.feed import ApplicationFeed
from edge.gateway.delivery.applications.reader import Reader
from edge.gateway.link.tuning import consumer_settings
from sluicemq.kafka_config.connection import KafkaConnection

TOPICS_PER_READER = 500
"""A consumer has about five threads, but each of its fetches names all its topics."""
_FETCH_WAIT_MS, _LONGEST_FETCH_WAIT_MS = 100, 1_000
"""Reader n waits n times the first value, which bounds the node's rate of idle fetches."""
_SETTINGS = {
    "enable.partition.eof": True,  # shows the reader that an empty topic is being fetched
}


class Readers:
    """Assigns each topic to the least loaded reader."""

    def __init__(self, kafka: KafkaConnection, *, is_remote: bool) -> None:
        self._kafka = kafka
        self._quiet = consumer_settings(kafka) | _SETTINGS if is_remote else None
        self._readers: list[Reader] = []
        self._by_topic: dict[str, Reader] = {}

    def begin(self, topic: str, offset: int, taker: ApplicationFeed) -> None:
        """Read a topic from an offset. A topic has one taker at a time."""
        reader = min(self._readers, key=len, default=None)
        if reader is None or len(reader) >= TOPICS_PER_READER:
            number = len(self._readers) + 1
            wait = {"fetch.wait.max.ms": min(number * _FETCH_WAIT_MS, _LONGEST_FETCH_WAIT_MS)}
            reader = Reader(
                self._kafka, f"applications-{number}", (self._quiet or _SETTINGS) | wait, self._quiet
            )
            self._readers.append(reader)
        self._by_topic[topic] = reader
        reader.begin(topic, offset, taker)

    def hold(self, topic: str, is_held: bool) -> None:
        """Pause or resume a topic."""
        if (reader := self._by_topic.get(topic)) is not None:
            reader.hold(topic, is_held)

    def rewind(self, topic: str, offset: int) -> None:
        """Resume a topic from an earlier offset."""
        self._by_topic[topic].rewind(topic, offset)

    def end(self, topic: str) -> None:
        """Stop reading a topic."""
        self._by_topic.pop(topic).end(topic)

    async def stop(self) -> None:
        """Stop all readers."""
        await asyncio.gather(*(reader.stop() for reader in self._readers))
