"""Follows one Sparkplug edge node: its births and its sequence numbers. It turns its messages into rows."""

from __future__ import annotations

import itertools
import json
from collections import deque
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

from sluicemq.spark.sparkplug.protocol import payload_class
from sluicemq.spark.sparkplug.values import DATATYPES, LAST_MS, NO_VALUE, VALUE_COLUMNS, decode_value

ROW_COLUMNS = (
    "group string, node string, device string, message_type string, seq int, in_sequence boolean, partition int,"
    " offset bigint, timestamp bigint, name string, alias bigint, time bigint, datatype string,"
    f" {VALUE_COLUMNS}, quality int, is_historical boolean, error string"
)
"""Times are Unix milliseconds."""
Row = tuple[Any, ...]

_COMMANDS = ("NCMD", "DCMD")
_BIRTHS, _DEATHS = ("NBIRTH", "DBIRTH"), ("NDEATH", "DDEATH")
_UNNUMBERED = (*_COMMANDS, "NDEATH")
_TYPES = frozenset((*_COMMANDS, *_BIRTHS, *_DEATHS, "NDATA", "DDATA"))
_TIED_AT_ONCE = 10_000


class Message(NamedTuple):
    """A message of an edge node or one of its devices."""

    group: str
    node: str
    device: str
    """Empty for the node itself."""
    message_type: str
    partition: int
    offset: int
    timestamp: int
    payload: bytes
    at_ms: int
    """The highest timestamp of the node in this partition so far. Unlike the timestamp, it rises with the offset."""


class Parser:
    """Parses payloads. It can be pickled until its first use."""

    _payload: Any = None

    def __call__(self, payload: bytes) -> Any:
        """The payload; None if it is malformed."""
        if self._payload is None:
            self._payload = payload_class()
        try:
            return self._payload.FromString(bytes(payload))
        except Exception as error:
            if type(error).__name__ != "DecodeError":  # protobuf is imported only on executors
                raise
            return None


class EdgeNode:
    """What is known of one edge node."""

    def __init__(self, parse: Parser, state: str | None = None) -> None:
        """`state` is from an earlier `to_json`."""
        stored = json.loads(state) if state else {"births": {}, "next_seq": None, "in_sequence": False}
        self._parse = parse
        self._births: dict[str, dict[str, dict[str, Any]]] = stored["births"]
        """Device → `names` by alias, and `types` by name."""
        self._next_seq: int | None = stored["next_seq"]
        self._in_sequence: bool = stored["in_sequence"]

    def to_json(self) -> str:
        """The state, as a stream's checkpoint keeps it."""
        known = {"births": self._births, "next_seq": self._next_seq, "in_sequence": self._in_sequence}
        return json.dumps({"version": 1, **known})

    def rows(self, messages: Iterable[Message]) -> Iterator[Row]:
        """The rows of messages that are sorted by `at_ms`, partition and offset."""
        for _, same_time in itertools.groupby(messages, lambda message: message.at_ms):
            while tied := list(itertools.islice(same_time, _TIED_AT_ONCE)):
                # They are in several partitions only if the cluster lacks Sparkplug's ordering rule.
                queues = [
                    deque((message, self._parse(message.payload)) for message in one)
                    for _, one in itertools.groupby(tied, lambda message: message.partition)
                ]
                while queues:
                    queue = (
                        queues[0] if len(queues) == 1 else min(queues, key=lambda one: self._rank(*one[0]))
                    )
                    yield from self._take(*queue.popleft())
                    queues = [one for one in queues if one]

    def _rank(self, message: Message, payload: Any) -> int:
        """Lowest for the message that comes next in the node's sequence."""
        if message.message_type == "NBIRTH":
            return 1
        if payload is None or message.message_type in _UNNUMBERED:
            return 2
        return 0 if payload.seq == self._next_seq else 3 + int(payload.seq - (self._next_seq or 0)) % 256

    def _take(self, message: Message, payload: Any) -> Iterator[Row]:
        kind = message.message_type
        # Also for a malformed birth, which may have renumbered the aliases.
        if kind == "NBIRTH":
            self._births, self._in_sequence = {}, True
        if kind in _BIRTHS:
            self._births[message.device] = {"names": {}, "types": {}}
        seq = payload.seq % 256 if payload is not None and payload.HasField("seq") else None
        if kind in _TYPES and kind not in _UNNUMBERED:
            self._in_sequence &= kind == "NBIRTH" or seq == self._next_seq
            self._next_seq = None if seq is None else (seq + 1) % 256
        head = (*message[:2], message.device or None, kind, seq, self._in_sequence, *message[4:7])
        problem = "not a Sparkplug B message" if payload is None or kind not in _TYPES else None
        at_ms = payload.timestamp if not problem and payload.HasField("timestamp") else message.timestamp
        if problem or not payload.metrics:
            problem = problem or (None if kind in _DEATHS + _BIRTHS else "the message has no metrics")
            yield *head, None, None, min(at_ms, LAST_MS), None, *NO_VALUE, None, None, problem
            return
        for metric in payload.metrics:
            yield from self._metric_rows(head, message, metric, "", at_ms, False)

    def _metric_rows(
        self, head: Row, message: Message, metric: Any, prefix: str, at_ms: int, is_historical: bool
    ) -> Iterator[Row]:
        """One row, or for an instance of a template, one for each member."""
        alias = metric.alias if metric.HasField("alias") else None
        name, datatype, problem = self._resolve(message, metric, prefix, alias)
        at_ms = metric.timestamp if metric.HasField("timestamp") else at_ms
        is_historical = is_historical or metric.is_historical
        if (
            name
            and metric.HasField("template")
            and metric.template.metrics
            and not metric.template.is_definition
        ):
            for member in metric.template.metrics:
                yield from self._metric_rows(head, message, member, f"{name}/", at_ms, is_historical)
            return
        try:
            value = decode_value(metric, datatype)
        except ValueError as error:
            value, problem = NO_VALUE, problem or str(error)
        shown = _signed(alias, 64)
        yield (
            *head,
            name,
            shown,
            min(at_ms, LAST_MS),
            datatype,
            *value,
            _quality(metric),
            is_historical,
            problem,
        )

    def _resolve(
        self, message: Message, metric: Any, prefix: str, alias: int | None
    ) -> tuple[str | None, str | None, str | None]:
        """A metric's name and data type, and why they are in doubt. A birth's metrics are recorded."""
        name = prefix + metric.name.decode(errors="replace") if metric.name else None
        datatype = DATATYPES.get(metric.datatype)
        birth = self._births.get(message.device)
        if message.message_type in _BIRTHS and birth is not None:
            if name is None:
                return None, datatype, "the birth gives no name"
            birth["types"][name] = datatype
            if alias is not None:  # one that is given twice identifies nothing
                is_unique = birth["names"].get(str(alias), name) == name
                birth["names"][str(alias)] = name if is_unique else None
            return name, datatype, None if datatype else "the birth gives no data type"
        if name is None and birth is not None:
            name = birth["names"].get(str(alias))
        if birth is not None and name in birth["types"]:
            datatype = datatype or birth["types"][name]
            return name, datatype, None if datatype else "the birth gives no data type"
        is_self_described = name and datatype and message.message_type in _UNNUMBERED
        return name, datatype, None if is_self_described else "no birth is known for this metric"


def _quality(metric: Any) -> int | None:
    if metric.HasField("properties"):
        for key, value in zip(metric.properties.keys, metric.properties.values, strict=False):
            if key == b"Quality" and value.HasField("int"):
                return _signed(value.int, 32)
    return None


def _signed(number: int | None, bits: int) -> int | None:
    return number - (1 << bits) if number is not None and number >> (bits - 1) else number
