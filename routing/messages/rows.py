"""Decodes records of `tbmq.msg.all` into rows of sluicemq.formats.message_table, matching `read_messages`."""

from collections.abc import Callable, Iterator
from typing import Any

from sluicemq.contracts.publish_record import decode_routes
from sluicemq.formats import headers as h
from sluicemq.formats.errors import RecordError
from sluicemq.formats.headers import WILL
from sluicemq.formats.message_table import HIGHEST_AT_MS, PROBE_KEY
from sluicemq.formats.positions import record_time
from sluicemq.kafka_io import Message
from sluicemq.routes.kafka import RouteLog

_UINT32 = 0xFFFF_FFFF


def message_rows(log: RouteLog, partition: int, start: int, end: int) -> Iterator[dict[str, Any]]:
    """The messages in `[start, end)` of a partition, in order. Skips probes and invalid keys."""
    for record in log.records(partition, start, end):
        topic = _readable(h.text, "(key)", record.key())
        if topic and not topic.startswith(PROBE_KEY[0]):
            yield _row(topic, record)


def _row(topic: str, record: Message) -> dict[str, Any]:
    headers: list[tuple[str, bytes | None]] = list(record.headers() or ())  # type: ignore[arg-type]
    present: dict[str, bytes | None] = {}
    for name, value in headers:
        present.setdefault(name, value)

    def text(name: str, default: str | None = None) -> str | None:
        return _readable(h.text, name, present[name]) if name in present else default

    def number(name: str, highest: int, default: int | None = None) -> int | None:
        return _readable(h.number, name, present[name], highest) if name in present else default

    return {
        "topic": topic,
        "payload": record.value() or b"",
        "qos": number(h.QOS, 2, 0),
        "retain": present.get(h.RETAIN) == b"1",
        "client_id": text(h.CLIENT_ID, ""),
        "node": text(h.NODE, ""),
        "protocol": number(h.PROTOCOL, 5, 5),
        "user_properties": [
            _property(name, value) for name, value in headers if name.startswith(h.USER_PROPERTY)
        ],
        "content_type": text(h.CONTENT_TYPE),
        "response_topic": text(h.RESPONSE_TOPIC),
        "correlation_data": present.get(h.CORRELATION_DATA),
        "payload_format": number(h.PAYLOAD_FORMAT, 1),
        "message_expiry": number(h.MESSAGE_EXPIRY, _UINT32),
        "published_at": record_time(number(h.PUBLISHED_AT, HIGHEST_AT_MS)),
        "will": text(WILL),
        "routes": _routes(headers),
        "partition": record.partition(),
        "offset": record.offset(),
        "timestamp": record_time(record.timestamp()[1]),
    }


def _property(name: str, value: bytes | None) -> dict[str, str | None]:
    return {"name": name.removeprefix(h.USER_PROPERTY), "value": _readable(h.text, name, value)}


def _routes(headers: list[tuple[str, bytes | None]]) -> list[dict[str, str]] | None:
    # Like the router, accept it only as the last header, where the gateway puts it.
    if not headers or headers[-1][0] != h.ROUTES:
        return None
    hits = _readable(decode_routes, headers[-1][1] or b"")
    return None if hits is None else [{"filter": x.filter, "kind": x.kind, "node": x.node} for x in hits]


def _readable[Value](read: Callable[..., Value], *arguments: Any) -> Value | None:
    """The decoded value; None if it is malformed."""
    try:
        return read(*arguments)
    except RecordError:
        return None
