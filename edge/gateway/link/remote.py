"""The link of an edge whose coordinator is another process: it writes the uplink and reads the event topic."""

import asyncio
import logging
from collections import defaultdict
from collections.abc import Callable, Sequence
from typing import Any, get_args, override

from edge.gateway.link.downlinks import Downlinks
from edge.gateway.link.lease_doubt import LeaseDoubt
from edge.gateway.link.uplink import UplinkWriter
from sluicemq.contracts.cluster_version import VERSION
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.link import messages
from sluicemq.contracts.link.envelope import Envelope, read_envelope
from sluicemq.contracts.link.leases import Committed, LeaseExpired, OtherVersion, Serving
from sluicemq.contracts.link.messages import CoordinatorChanged, Event, Query, Request
from sluicemq.contracts.link.port import Done, InboundMessage, Link, Log
from sluicemq.kafka_io import Message
from sluicemq.kafka_io.appender import Appender
from sluicemq.kafka_io.records import record_headers

logger = logging.getLogger(__name__)


class Superseded(Event, frozen=True):
    """Another process has joined with this node id."""


class RemoteLink(Link):
    """Implements `sluicemq.contracts.link.port.Link`."""

    is_remote = True

    def __init__(
        self,
        topics: KafkaTopics,
        node: str,
        incarnation: str,
        appender: Appender,
        control: Downlinks,
        lease_seconds: float | None = None,
    ) -> None:
        """`lease_seconds` is None if a spool acknowledges the publishes."""
        self.served = asyncio.Event()
        """Set once a coordinator has answered `Join`."""
        self._incarnation = incarnation
        self._appender = appender
        self._epoch = 0
        self._queries: dict[int, tuple[Query[Any], Callable[[Any], None]]] = {}
        self._kinds: dict[str, type[Event]] = {}
        self._listeners: defaultdict[type, list[Callable[[Any], None]]] = defaultdict(list)
        doubt = None if lease_seconds is None else LeaseDoubt(self, lease_seconds)
        self._uplink = UplinkWriter(topics.uplink(node), incarnation, appender, doubt)
        self.listen(Committed, self._committed)
        control.follow(topics.events(node), self._take)

    @property
    @override
    def pending(self) -> int:
        return self._appender.pending

    @property
    @override
    def stalled_for(self) -> float:
        return self._appender.stalled_for

    @override
    def publish(self, message: InboundMessage) -> None:
        self._uplink.publish(message)

    @override
    def append(
        self,
        log: Log,
        key: bytes,
        value: bytes | None,
        headers: Sequence[tuple[str, bytes]] = (),
        done: Done | None = None,
        *,
        connection_id: str = "",
    ) -> None:
        self._uplink.append(log, key, value, headers, done, connection_id)

    @override
    def send(self, request: Request) -> None:
        self._uplink.request(request, self._epoch)

    @override
    def ask[AnswerT: Event](self, query: Query[AnswerT], answered: Callable[[AnswerT], None]) -> None:
        self._queries[self._uplink.request(query, self._epoch)] = query, answered

    @override
    def listen[EventT: Event](self, kind: type[EventT], listener: Callable[[EventT], None]) -> None:
        self._kinds[kind.__name__] = kind
        self._listeners[kind].append(listener)

    def _committed(self, event: Committed) -> None:
        self._uplink.committed(event)

    def _take(self, records: list[Message]) -> None:
        for record in records:
            try:
                self._handle(read_envelope(record_headers(record)), record.value())
            except Exception:  # answers run clients' packets, and one client must not end the reader (I10)
                logger.exception("Handling record %s of %s failed", record.offset(), record.topic())

    def _handle(self, envelope: Envelope, value: bytes | None) -> None:
        is_serving = envelope.kind == Serving.__name__
        is_refusal = envelope.kind == OtherVersion.__name__
        if envelope.boot != self._incarnation:
            if (is_serving or is_refusal) and self.served.is_set():
                self._notify(Superseded())
        elif is_refusal:
            self._notify(messages.decode(OtherVersion, value))
        elif is_serving and envelope.epoch != self._epoch:
            self._meet(messages.decode(Serving, value), envelope.epoch)
        elif envelope.epoch != self._epoch and envelope.kind != LeaseExpired.__name__:
            return  # from a coordinator that has been replaced
        elif (asked := self._queries.pop(envelope.sequence, None)) is not None:
            query, answered = asked
            answered(messages.decode(_answer_type(type(query)), value))
        elif (kind := self._kinds.get(envelope.kind)) is not None:
            self._notify(messages.decode(kind, value))

    def _meet(self, serving: Serving, epoch: int) -> None:
        if serving.version == VERSION:
            logger.info("Coordinator %s serves this edge", serving.coordinator)
            self._begin_epoch(epoch)
        else:  # without its epoch, all that it sends is dropped
            self._notify(OtherVersion(serving.version))

    def _begin_epoch(self, epoch: int) -> None:
        self._epoch = epoch
        unanswered = self._queries
        self._queries = {}
        was_served = self.served.is_set()
        if was_served:
            self._notify(CoordinatorChanged())
        self.served.set()
        for query, answered in unanswered.values():
            self.ask(query.repeated() if was_served else query, answered)

    def _notify(self, event: Event) -> None:
        for listener in self._listeners[type(event)]:
            listener(event)


def _answer_type(query: Any) -> Any:
    """`A`, for a class that derives from `Query[A]`."""
    return get_args(query.__orig_bases__[0])[0]
