"""Reads the node's own topics."""

from collections.abc import Callable, Iterable, Mapping
from functools import partial
from typing import Any

from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_config.timeouts import START_SECONDS
from sluicemq.kafka_io import Kafka, KafkaException, Message
from sluicemq.kafka_io.batches import Batch
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.shared_reader import SharedReader

# Answers have no large headers, so the limit on bytes bounds their queue.
_ANSWER_SETTINGS = {"queued.min.messages": 10_000}


class Downlinks:
    """Passes each topic's records to the component that follows it."""

    def __init__(self, readers: Mapping[str, SharedReader]) -> None:
        """`readers` is by topic."""
        self.starts = dict.fromkeys(readers, 0)
        """By topic; see `skip_to_ends`."""
        self._takers: dict[str, Callable[[list[Message]], None]] = {}
        self._readers = readers

    def follow(self, topic: str, take: Callable[[list[Message]], None]) -> None:
        """Call `take` in the event loop with the records of a topic. An exception in it ends the process (I16)."""
        self._takers[topic] = take

    def start(self) -> None:
        """Start reading all topics, because one that is added later would wait for the fetch in flight."""
        for topic, offset in self.starts.items():
            self._readers[topic].follow(topic, {0: offset}, partial(self._take, topic))

    def stop(self) -> None:
        """Stop reading. Blocks."""
        for topic, reader in self._readers.items():
            reader.unfollow(topic)

    def _take(self, topic: str, batch: Batch) -> None:
        if batch.records and (take := self._takers.get(topic)):  # until then, the node has no clients
            take(batch.records)


def open_downlinks(
    kafka: Kafka,
    topics: KafkaTopics,
    node: str,
    own: Iterable[str],
    overrides: Mapping[str, Any] | None = None,
    control: SharedReader | None = None,
) -> tuple[Downlinks, Downlinks]:
    """The readers for messages and for answers, which share the topics in `own`. They do not connect yet.

    A combined gateway gives its coordinator's reader as `control`, for the answers.

    A remote edge's fetches wait for seconds, and the fetch after a full queue can lack some of a consumer's topics.
    So each of its message topics has its own consumer, and the answers have a long queue.
    """
    routed = (topics.downlink(node), topics.share_downlink(node), topics.persisted_downlink(node))
    answers = [topic for topic in own if topic not in routed]
    if control is None:
        control = SharedReader(kafka, "control", {**_ANSWER_SETTINGS, **(overrides or {})})
        messages = {topic: SharedReader(kafka, topic, overrides) for topic in routed}
    else:
        messages = dict.fromkeys(routed, SharedReader(kafka, "messages", overrides))
    return Downlinks(messages), Downlinks(dict.fromkeys(answers, control))


def skip_to_ends(kafka: Kafka, *readers: Downlinks) -> None:
    """Before `start`, skip the records for earlier incarnations. Blocks; raises `KafkaNotReadyError`."""
    try:
        offsets = Offsets(kafka, timeout=START_SECONDS)
        ends = offsets.ends_of([(topic, 0) for reader in readers for topic in reader.starts])
    except KafkaException as error:
        raise KafkaNotReadyError(
            f"Cannot read this node's topics: {error.args[0].str()}. Check Kafka at {kafka}."
        ) from None
    for reader in readers:
        reader.starts = {topic: ends[topic, 0] for topic in reader.starts}
