"""A barrier while Kafka is unresponsive; coordinator/subscriptions/test_tail.py uses a real broker."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from types import SimpleNamespace

import pytest
from confluent_kafka import KafkaError, KafkaException

from kafkaio.barrier import LogBarrier


async def test_unresponsive_kafka_is_logged_once(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    answers: list[int | None] = [
        KafkaError._TIMED_OUT, KafkaError._TIMED_OUT, KafkaError._TRANSPORT, None, KafkaError._TRANSPORT, None
    ]  # fmt: skip

    def end_offsets(*_: object) -> dict[int, int]:
        code = answers.pop(0)
        if code is not None:
            raise KafkaException(KafkaError(code, f"error {code}"))
        return {0: 0}

    monkeypatch.setattr("kafkaio.offsets.Offsets.ends", end_offsets)
    released: asyncio.Queue[list[str]] = asyncio.Queue()
    take: Callable[[list[str]], None] = released.put_nowait
    barrier = LogBarrier(
        "127.0.0.1:1", "t", 1, SimpleNamespace(when_reached=lambda _, reached: reached()), take
    )
    with caplog.at_level(logging.WARNING, "kafkaio.barrier"):
        for item in ("a", "b"):
            barrier.enter(item)
            assert await released.get() == [item]
    await asyncio.to_thread(barrier.stop)
    told = [record.getMessage().rpartition(" ")[2] for record in caplog.records]
    assert told == [
        str(code) for code in (KafkaError._TIMED_OUT, KafkaError._TRANSPORT, KafkaError._TRANSPORT)
    ]
