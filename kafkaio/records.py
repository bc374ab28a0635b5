"""Typed accessors for a consumed record; confluent-kafka's own types allow values that never occur."""

from __future__ import annotations

from typing import cast

from confluent_kafka import Message


def record_headers(message: Message) -> list[tuple[str, bytes | None]]:
    """The record's headers."""
    return cast(list[tuple[str, bytes | None]], message.headers() or [])


def position_of(message: Message) -> tuple[int, int]:
    """The record's partition and offset."""
    return cast(int, message.partition()), cast(int, message.offset())
