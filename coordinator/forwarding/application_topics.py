"""Applications' Kafka topics: made when a session begins, and asked for their ends, many at a time.

It blocks, so it runs in a thread. What comes meanwhile is done together in the next round: a thousand applications that
connect at once cost some requests, not some thousand.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field

from contracts.kafka_topics import KafkaTopics
from kafkaio import Kafka, KafkaException
from kafkaio.errors import KafkaNotReadyError
from kafkaio.offsets import Offsets
from kafkaio.topics import create_topics

_AT_ONCE = 500  # topics in one request
_EXISTING = 1.0  # seconds before a topic without an end offset is suspected to be deleted
_NEWS = 10.0  # seconds for a new topic to be known everywhere


@dataclass(slots=True)
class _Question:
    client_id: str
    is_new: bool
    answer: asyncio.Future[int] = field(default_factory=lambda: asyncio.get_running_loop().create_future())


class ApplicationTopics:
    """Makes topics, and knows their ends."""

    def __init__(self, kafka: Kafka, topics: KafkaTopics, properties: Mapping[str, str]) -> None:
        self._kafka, self._topics = kafka, topics
        self._properties = properties
        self._questions: list[_Question] = []
        self._round: asyncio.Task[None] | None = None

    async def end(self, client_id: str, *, is_new: bool) -> int:
        """Where the next record of a client's topic will stand; made first if it is not there.

        Args:
            client_id: Whose.
            is_new: Whether it may well not be there.

        Raises:
            KafkaException, KafkaNotReadyError: Kafka does not answer, or refuses.
        """
        question = _Question(client_id, is_new)
        self._questions.append(question)
        if self._round is None:
            self._round = asyncio.get_running_loop().create_task(self._answer())
        return await question.answer

    def stop(self) -> None:
        """Answer no more."""
        if self._round is not None:
            self._round.cancel()

    async def _answer(self) -> None:
        while self._questions:
            asked, self._questions = self._questions[:_AT_ONCE], self._questions[_AT_ONCE:]
            clients = {question.client_id for question in asked}
            new = {question.client_id for question in asked if question.is_new}
            try:
                ends = await asyncio.to_thread(self._ends, clients, new)
            except (KafkaException, KafkaNotReadyError) as error:
                for question in asked:
                    if not question.answer.done():
                        question.answer.set_exception(error)
                continue
            for question in asked:
                if not question.answer.done():  # who asked may have given up
                    question.answer.set_result(ends[question.client_id])
        self._round = None

    def _ends(self, clients: Collection[str], new: Collection[str]) -> dict[str, int]:
        self._create(new)
        try:
            return self._query(clients, _EXISTING)
        except KafkaException:
            self._create(clients)
            return self._query(clients, _NEWS)

    def _create(self, clients: Collection[str]) -> None:
        if clients:
            wanted = [self._topics.of_application(client_id, self._properties) for client_id in clients]
            create_topics(self._kafka, wanted)

    def _query(self, clients: Collection[str], seconds: float) -> dict[str, int]:
        owners = {(self._topics.application(client_id), 0): client_id for client_id in clients}
        # A long-lived client would keep refreshing the metadata of every application that ever connected.
        with Offsets(self._kafka, timeout=seconds) as offsets:
            return {owners[partition]: end for partition, end in offsets.ends_of(owners).items()}
