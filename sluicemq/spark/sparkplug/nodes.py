"""Follows one Sparkplug edge node: its births and its sequence numbers. It turns its messages into rows."""

from __future__ import annotations

import itertools
import json
from collections.abc import Iterable, Iterator, Sequence
from typing import Any, NamedTuple

from sluicemq.spark.sparkplug.details import LASTING_COLUMNS, NOTHING_LASTING, Details
from sluicemq.spark.sparkplug.protocol import NOT_SPARKPLUG, Parser
from sluicemq.spark.sparkplug.values import (
    DATATYPES,
    FIRST_MS,
    LAST_MS,
    NO_VALUE,
    VALUE_COLUMNS,
    decode_value,
    signed,
)

ROW_COLUMNS = (
    "group string, node string, device string, message_type string, seq int, in_sequence boolean, partition int,"
    " offset bigint, timestamp bigint, name string, alias bigint, time bigint, datatype string,"
    f" {VALUE_COLUMNS}, quality int, is_historical boolean, error string, {LASTING_COLUMNS}"
)
"""Times are Unix milliseconds."""
Row = tuple[Any, ...]

_COMMANDS = ("NCMD", "DCMD")
_BIRTHS, _DEATHS = ("NBIRTH", "DBIRTH"), ("NDEATH", "DDEATH")
_UNNUMBERED = (*_COMMANDS, "NDEATH")
_TYPES = frozenset((*_COMMANDS, *_BIRTHS, *_DEATHS, "NDATA", "DDATA"))
_TIED_AT_ONCE = 10_000
_NO_DETAILS = Details()
_OTHER_SESSION = "the death is of another session: its bdSeq is not that of the latest birth"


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


class EdgeNode:
    """What is known of one edge node."""

    def __init__(self, parse: Parser, state: str | None = None, certificates: Sequence[Message] = ()) -> None:
        """`state` is from an earlier `to_json`. A node without one begins with its retained births."""
        self._certificates = () if state else certificates
        stored = json.loads(state) if state else {"births": {}, "next_seq": None, "in_sequence": False}
        self._parse = parse
        self._births: dict[str, dict[str, dict[str, Any]]] = stored["births"]
        """Device → `names` by alias, `types` by name and, if any metric has them, `details` by name."""
        self._bd_seq: int | None = stored.get("bd_seq")
        """The session number in the latest NBIRTH."""
        self._next_seq: int | None = stored["next_seq"]
        self._in_sequence: bool = stored["in_sequence"]

    def to_json(self) -> str:
        """The state, as a stream's checkpoint keeps it."""
        known = {"births": self._births, "next_seq": self._next_seq, "in_sequence": self._in_sequence}
        return json.dumps({"version": 1, **known, "bd_seq": self._bd_seq})

    def rows(self, messages: Iterable[Message]) -> Iterator[Row]:
        """The rows of messages that are sorted by `at_ms`, partition and offset."""
        for at_ms, same_time in itertools.groupby(messages, lambda message: message.at_ms):
            if self._certificates:
                self._recall(at_ms)
            while tied := list(itertools.islice(same_time, _TIED_AT_ONCE)):
                # They are in several partitions only if the cluster lacks Sparkplug's ordering rule.
                # Only the first of each is parsed, because an inflated payload can be large.
                queues = {
                    partition: ((message, *self._parse(message.payload)) for message in list(of_partition))
                    for partition, of_partition in itertools.groupby(tied, lambda message: message.partition)
                }
                firsts = {partition: next(queue) for partition, queue in queues.items()}
                while len(firsts) > 1:
                    first = min(firsts.values(), key=lambda parsed: self._rank(*parsed[:2]))
                    yield from self._take(*first)
                    partition = first[0].partition
                    if following := next(queues[partition], None):
                        firsts[partition] = following
                    else:
                        del firsts[partition], queues[partition]
                for parsed in itertools.chain(firsts.values(), *queues.values()):
                    yield from self._take(*parsed)

    def _recall(self, first_at_ms: int) -> None:
        """Learn the births before the first message. A later one may have other aliases, and comes in its turn."""
        earlier = [birth for birth in self._certificates if birth.timestamp <= first_at_ms]
        self._certificates = ()
        for birth in sorted(earlier, key=lambda birth: birth.message_type != "NBIRTH"):
            list(self._take(birth, *self._parse(birth.payload)))
        self._in_sequence = False  # the messages since then are missing

    def _rank(self, message: Message, payload: Any) -> int:
        """Lowest for the message that comes next in the node's sequence."""
        if message.message_type == "NBIRTH":
            return 1
        if payload is None or message.message_type in _UNNUMBERED:
            return 2
        return 0 if payload.seq == self._next_seq else 3 + int(payload.seq - (self._next_seq or 0)) % 256

    def _take(self, message: Message, payload: Any, problem: str | None) -> Iterator[Row]:
        kind = message.message_type
        # Also for a malformed birth, which may have renumbered the aliases.
        if kind == "NBIRTH":
            self._births = {}
            self._in_sequence = True
            self._bd_seq = self._session_of(payload)
        if kind in _BIRTHS:
            self._births[message.device] = {"names": {}, "types": {}}
        seq = payload.seq % 256 if payload is not None and payload.HasField("seq") else None
        if kind in _TYPES and kind not in _UNNUMBERED:
            self._in_sequence &= kind == "NBIRTH" or seq == self._next_seq
            self._next_seq = None if seq is None else (seq + 1) % 256
        head = (*message[:2], message.device or None, kind, seq, self._in_sequence, *message[4:7])
        problem = problem if kind in _TYPES else NOT_SPARKPLUG
        at_ms = payload.timestamp if not problem and payload.HasField("timestamp") else message.timestamp
        if problem or not payload.metrics:
            problem = problem or (None if kind in _DEATHS + _BIRTHS else "the message has no metrics")
            yield *head, None, None, _time(at_ms), None, *NO_VALUE, None, None, problem, None, None, None
            return
        # A will can arrive after the next session's birth (Sparkplug 3.0, chapter 5).
        if (
            kind == "NDEATH"
            and self._bd_seq is not None
            and self._session_of(payload) not in (None, self._bd_seq)
        ):
            problem = _OTHER_SESSION
        for metric in payload.metrics:
            yield from self._metric_rows(head, message, metric, "", at_ms, _NO_DETAILS, problem)

    def _session_of(self, payload: Any) -> int | None:
        """The metric `bdSeq` of a node's birth or death."""
        names = self._births.get("", {}).get("names", {})
        for metric in payload.metrics if payload is not None else ():
            is_alias = not metric.name and names.get(str(metric.alias)) == "bdSeq"
            if (is_alias or metric.name == b"bdSeq") and metric.WhichOneof("value") in ("int", "long"):
                return int(metric.long or metric.int)
        return None

    def _metric_rows(
        self,
        head: Row,
        message: Message,
        metric: Any,
        prefix: str,
        at_ms: int,
        outer: Details,
        problem: str | None,
    ) -> Iterator[Row]:
        """One row, or for an instance of a template, one for each member."""
        alias = metric.alias if metric.HasField("alias") else None
        name, datatype, doubt = self._resolve(message, metric, prefix, alias)
        at_ms = metric.timestamp if metric.HasField("timestamp") else at_ms
        is_template = metric.HasField("template")
        details = outer.of(metric, is_template)
        if name and is_template and metric.template.metrics and not metric.template.is_definition:
            for member in metric.template.metrics:
                yield from self._metric_rows(head, message, member, f"{name}/", at_ms, details, problem)
            return
        try:
            value = decode_value(metric, datatype)
        except ValueError as error:
            value = NO_VALUE
            doubt = doubt or str(error)
        yield (
            *head,
            name,
            alias and signed(alias, 64),
            _time(at_ms),
            datatype,
            *value,
            details.quality,
            details.is_historical,
            problem or doubt,
            *self._lasting(message, name, details),
        )

    def _lasting(self, message: Message, name: str | None, details: Details) -> Iterable[Any]:
        """A metric's `LASTING_COLUMNS`. Those of a birth are recorded."""
        birth = self._births.get(message.device)
        if birth is None or name is None:
            return details.lasting(NOTHING_LASTING)
        lasting = details.lasting(birth.get("details", {}).get(name, NOTHING_LASTING))
        if message.message_type in _BIRTHS and any(lasting):
            birth.setdefault("details", {})[name] = lasting
        return lasting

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


def _time(at_ms: int) -> int:
    """A timestamp within Spark's range. One before 1970 is a two's complement."""
    if at_ms <= LAST_MS:
        return at_ms
    return at_ms - 2**64 if at_ms - 2**64 >= FIRST_MS else LAST_MS
