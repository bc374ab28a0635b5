"""Reads the session owners' answers, and the requests of owners and administrators to this node."""

import asyncio
import logging
from collections import deque

from edge.gateway.connections.registry import ConnectionRegistry
from edge.gateway.context import EdgeContext
from edge.gateway.monitoring.activity import report_activity
from edge.gateway.sessions.changes import Changes
from edge.gateway.sessions.clients import Clients
from edge.gateway.sessions.drain import Drain
from edge.gateway.sessions.provisional.clients import SpoolingClients
from sluicemq.contracts import client_activity, drain_record, session_event
from sluicemq.contracts.session_event import Granted, LoginChecked, Rejected
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_io import Message

log = logging.getLogger(__name__)

_READ_BYTES = 64 << 10  # per loop iteration; the grant of a large session has megabytes


class Answers:
    """Follows the node's response and disconnect topics."""

    def __init__(
        self,
        context: EdgeContext,
        clients: Clients | SpoolingClients,
        drain: Drain,
        changes: Changes,
        registry: ConnectionRegistry,
    ) -> None:
        topics = context.config.topics
        node = context.config.node
        self._clients = clients
        self._changes = changes
        self._counters = context.counters
        self._context = context
        self._drain = drain
        self._registry = registry
        self._disconnects = topics.disconnects(node)
        self._unread: deque[Message] = deque()
        self._is_stopped = False
        for topic in (topics.session_responses(node), self._disconnects):
            context.control.follow(topic, self._take)

    def stop(self) -> None:
        """Ignore further records."""
        self._is_stopped = True

    def _take(self, records: list[Message]) -> None:
        is_idle = not self._unread
        self._unread.extend(records)
        if is_idle:
            self._read()

    def _read(self) -> None:
        size = 0
        while self._unread and not self._is_stopped:
            if size >= _READ_BYTES:
                asyncio.get_running_loop().call_soon(self._read)
                return
            message = self._unread.popleft()
            size += len(message.value() or b"")
            try:
                self._dispatch(message)
            except RecordError as error:
                self._counters.poison_records += 1
                log.warning("Skipping record %s of %s: %s", message.offset(), message.topic(), error)
            except Exception:
                # A grant also handles the packets sent after CONNECT; one client must not end the reader (I10).
                log.exception("Handling record %s of %s failed", message.offset(), message.topic())

    def _dispatch(self, message: Message) -> None:
        if message.key() == drain_record.KEY:
            if (wanted := drain_record.decode(message.value())).boot == self._context.incarnation:
                self._drain.change(wanted.rate)
        elif message.key() == client_activity.KEY:
            report_activity(self._context, self._registry, client_activity.decode_request(message.value()))
        elif message.topic() == self._disconnects:
            self._clients.disconnect_wanted(session_event.decode_disconnect(message.value()))
        elif isinstance(answer := session_event.decode_answer(message.value()), Granted):
            self._clients.granted(answer)
        elif isinstance(answer, Rejected):
            self._clients.rejected(answer)
        elif isinstance(answer, LoginChecked):
            self._clients.login_checked(answer)
        else:
            self._changes.apply(answer)
