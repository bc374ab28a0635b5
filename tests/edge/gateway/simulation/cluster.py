"""Real edges, session owner, pending routes and retained messages. Channels stand for Kafka, and a loop for Spark."""

import zlib
from collections import Counter, defaultdict
from dataclasses import replace
from itertools import count
from types import SimpleNamespace
from unittest.mock import patch

from coordinator.sessions.effects import Answer, Disconnect
from coordinator.sessions.ownership import Ownership
from coordinator.subscriptions.requests import SubscriptionRequests
from coordinator.subscriptions.state import SubscriptionState
from edge.gateway import gateway
from edge.gateway.context import EdgeContext
from edge.gateway.delivery.applications import applications
from sluicemq.contracts import persisted_record, session_event, subscription_record
from sluicemq.contracts.link import forwarding
from sluicemq.contracts.link.application_topics import ApplicationTopicOpened, OpenApplicationTopic
from sluicemq.contracts.link.port import Log, Result
from sluicemq.contracts.link.publishing import (
    GetPublishEnds,
    ProbeAnswered,
    ProbeSent,
    PublishEnds,
    SendProbe,
)
from sluicemq.contracts.persisted_log import PendingBacklog, Repeats
from sluicemq.contracts.publish_record import PublishRecord, encode_headers
from sluicemq.contracts.retained_record import RetainedRecord
from sluicemq.contracts.route_table import APP, DEVICE, routes_of, takes
from sluicemq.contracts.routed_record import ROUTED_HEADERS, encode_id
from sluicemq.formats import headers as h
from sluicemq.formats.message_table import PROBE_KEY
from sluicemq.formats.topics import matches
from sluicemq.kafka_io import Message
from sluicemq.telemetry.counters import Counters
from tests.coordinator.retained.fakes import FakeBarrier, FakeCoordinator
from tests.edge.gateway.simulation.network import Channel, now
from tests.edge.gateway.simulation.verdict import Published
from tests.links import FakeLink

_PARTITIONS = 2
_LONGEST_APPEND, _LONGEST_ROUTING = 5.0, 2.0
_PROBE_ANSWER = [(name, b"0") for name in (h.PROBE, h.TABLE_PARTITION, h.TABLE_VERSION, h.GENERATION)]


def _routed(headers, topic, position, filter):
    values = topic.encode(), encode_id(*position), filter.encode()
    return [*headers, *zip(ROUTED_HEADERS, values, strict=True)]


class DelayedLink(FakeLink):
    def __init__(self, services, chance, write, node):
        super().__init__(services, node=node, is_remote=chance.random() < 0.5)
        self._up, self._down, self._write = Channel(chance), Channel(chance), write

    def append(self, log, key, value, headers=(), done=None, **_):
        self._up(lambda: self._down(done or bool, self._write(log, key, value, headers)))

    def send(self, request):
        self._up(super().send, request)

    def ask(self, query, answered):
        self._up(super().ask, query, lambda answer: self._down(answered, answer))


class PersistedLog:
    """One partition of `tbmq.msg.persisted`, and a forwarder with unlimited credit."""

    def __init__(self, services, chance):
        self._end, self._repeats, self._queues = 0, Repeats(), defaultdict(PendingBacklog)
        self._attachments, self._frames, self._downlink = {}, defaultdict(count), Channel(chance)
        self._peers = services.peers
        services.on_request(forwarding.StreamRequest, self._command)
        services.on_query(
            forwarding.GetPersistedPartitions, lambda *call: call[-1](forwarding.PersistedPartitions(1))
        )

    def append(self, key, value, headers):
        if self._end % 2 and headers[0][0] != persisted_record.EVENT:
            key = persisted_record.encode_list_key([b"another", key], 0)
        event = persisted_record.decode_all(self._end, key, value, headers)[-1]
        self._end += 1
        if isinstance(event, persisted_record.Event):
            self._queues[event.client_id].apply(event)
        elif not self._repeats.is_repeat(
            event.source_partition, event.source_offset, event.client_id, event.filter
        ):
            self._queues[event.client_id].add(event.offset, event)
            for peer in self._peers.values():
                self._forward(event.client_id, peer, [event])
        return event.offset

    def _command(self, peer, request):
        for command in request.commands:
            if isinstance(command, forwarding.Detach):
                del self._attachments[command.client_id, peer]
            elif isinstance(command, forwarding.Attach):
                self._attachments[command.client_id, peer] = command.attachment
                queue = self._queues[command.client_id]
                last, received = max(queue.pending, default=-1), sorted(queue.received_offsets)
                summary = forwarding.BacklogSummary(last, received, self._end, {})
                self._forward(command.client_id, peer, queue.pending.values(), summary)

    def _forward(self, client_id, peer, messages, summary=None):
        if (attachment := self._attachments.get((client_id, peer))) is not None:
            delivery = forwarding.Delivery(attachment, [(message, None) for message in messages], summary)
            page = forwarding.Page(self._end, dict(self._repeats.highest), [delivery], self._end)
            self._downlink(peer.emit, forwarding.Frame("boot", 0, 0, next(self._frames[peer]), page=page))


class ApplicationTopics:
    """The topics of APPLICATIONs, and the edge's `Readers` of them."""

    def __init__(self, services, chance, topics):
        self._records, self._feeds, self._fetch = defaultdict(list), {}, Channel(chance)
        self.end = self._feeds.pop

        def open_topic(_peer, query, answer):
            answer(ApplicationTopicOpened(len(self._records[topics.application(query.client_id)])))

        services.on_query(OpenApplicationTopic, open_topic)

    def append(self, topic, value, headers):
        offset = len(self._records[topic])
        self._records[topic].append(Message(topic, 0, offset, None, value, headers))
        if topic in self._feeds:
            self.begin(topic, offset, self._feeds[topic])
        return offset

    def begin(self, topic, offset, feed):
        self._feeds[topic] = feed
        for record in self._records[topic][offset:]:
            self._fetch(lambda fetched: (feed.take(fetched), feed.pump()), record)

    def hold(self, topic, is_held):
        raise AssertionError(f"no run fills the queue of {topic}: {is_held}")

    rewind = hold


class Cluster:
    loses_connections = False
    """Whether the owner learns no more at a connection's end than it does from a lost node."""

    def __init__(self, chance, config, nodes=("gw1",)):
        self._chance, self.nodes, self._topics = chance, nodes, config.topics
        self._channels = defaultdict(lambda: Channel(chance))
        self._tasks = [Channel(chance, _LONGEST_ROUTING) for _ in range(_PARTITIONS)]
        self._channels["publishes"] = Channel(chance, _LONGEST_APPEND)
        self._owner, self._state = Ownership(), SubscriptionState(Counters())
        self._subscriptions, self._version, self._table = {}, 0, []
        self._ends, self._readers, self.published = [0] * _PARTITIONS, {}, []
        self.written = Counter()
        """The number of subscription records, and of each type of session event."""

        with patch.object(FakeBarrier, "enter", Channel(chance)):
            self._retained = FakeCoordinator()
        self._retained.appender.append = lambda *record: self._channels["copies"](self._write_copy, *record)
        services = self._retained.services
        services.on_query(GetPublishEnds, lambda *call: call[-1](PublishEnds(tuple(self._ends))))
        services.on_query(SendProbe, lambda *call: (self.probe(), call[-1](ProbeSent())))
        services.on_request(ProbeAnswered, lambda *_: None)
        self._persisted = PersistedLog(services, chance)
        self._applications = ApplicationTopics(services, chance, self._topics)
        self._requests = SubscriptionRequests(services, None, self._state, self._behind_barrier)
        self.counters = Counters()
        self.accept = {node: self._start(config.model_copy(update={"node": node})) for node in nodes}

    def _start(self, config):
        link = DelayedLink(self._retained.services, self._chance, self._write, config.node)
        downlinks = SimpleNamespace(follow=self._follow)
        context = EdgeContext(config, "boot", self.counters, link, downlinks, downlinks, has_store=True)
        with (
            patch.object(applications, "Readers", lambda *_, **__: self._applications),
            patch.object(gateway, "freeze_limit", lambda _: None),
        ):
            edge = gateway.Edge(context, gateway.Indicators(context.counters), None)
        edge._watchdog.stop()
        return edge.listeners._connection

    def _behind_barrier(self, callback):
        self._channels["barrier"](callback)

    def alter(self, client_id, filter, **fields):
        """Change a record behind the owner's back, as a crash between two writes does. Without fields, delete it."""
        key = subscription_record.encode_key(client_id, filter)
        record = replace(subscription_record.decode(key, self._subscriptions[key]), **fields)
        self._write(Log.SUBSCRIPTIONS, key, subscription_record.encode_value(record) if fields else None, ())

    def publish(self, topic, qos, retain=False):
        """Through another node. A subscription can become durable between its barrier and its append."""
        message = Published(len(self.published), topic, qos, retain, now())
        self.published.append(message)
        record = PublishRecord(topic, message.payload, "p", "other", qos, retain)
        hits = [
            (hit.filter, hit.kind, hit.node) for hit in self._state.pending.match(record.topic, record.qos)
        ]
        version, partition = self._version, zlib.crc32(record.topic.encode()) % _PARTITIONS

        headers = [*encode_headers(record), *self._state.pending.version(qos)]

        def append():
            position = self._next_position(partition)
            self._tasks[partition](self._route, message, headers, position, hits)
            self._channels["retained"](acknowledge, RetainedRecord(record, *position, (version,)))

        def acknowledge(retained):
            if record.retain:
                self._retained.append(retained)
            message.acknowledged_at = now()

        self._channels["publishes"](append)

    def roll_over(self):
        """The new table also applies to older messages that are not routed yet."""
        records = (subscription_record.decode(*entry) for entry in self._subscriptions.items() if entry[1])
        self._table = [(record.filter, *route) for record in records for route in routes_of(record)]
        self._state.pending.prune(0, self._version)

    def probe(self):
        for partition, task in enumerate(self._tasks):
            headers = _routed(_PROBE_ANSWER, PROBE_KEY, self._next_position(partition), PROBE_KEY)
            for node in self.nodes:
                task(self._to_edge, self._topics.downlink(node), None, headers)

    def _next_position(self, partition):
        self._ends[partition] += 1
        return partition, self._ends[partition] - 1

    def _route(self, message, headers, position, hits):
        message.routed_at = now()
        routes = sorted({*hits, *(row for row in self._table if matches(row[0], message.topic))})
        self._chance.shuffle(routes)
        for filter, kind, target in (route for route in routes if takes(route[1], message.qos)):
            content = message.payload, _routed(headers, message.topic, position, filter)
            if kind == DEVICE:
                self._channels[kind](self._persisted.append, target.encode(), *content)
            elif kind == APP:
                self._channels[kind](
                    self._applications.append, self._topics.application_prefix + target, *content
                )
            else:
                self._to_edge(self._topics.downlink(target), *content)

    def _follow(self, topic, take):
        self._readers[topic] = take

    def hold_downlink(self, node):
        """The node falls behind. Returns a function that lets it catch up."""
        topic, held = self._topics.downlink(node), []
        take, self._readers[topic] = self._readers[topic], held.extend

        def release():
            self._readers[topic] = take
            take(held)

        return release

    def _to_edge(self, topic, value, headers=()):
        self._channels[topic](self._readers[topic], [Message(topic, 0, 0, None, value, list(headers))])

    def _write(self, log, key, value, headers):
        if log is Log.SUBSCRIPTIONS:
            self._subscriptions[key] = value
            self.written[log] += 1
            if node := self._state.apply(0, self._version, key, value):
                self._requests.contradicted(node, [key])
            self._version += 1
            return Result(None, 0, self._version - 1)
        if log is Log.SESSION_EVENTS:
            event = session_event.decode_event(value, headers)
            self.written[type(event)] += 1
            if self.loses_connections and isinstance(event, session_event.ConnectionEnded):
                event = session_event.ConnectionEnded(event.node, "restarted", event.connection, None, 0)
            for effect in self._owner.apply(key.decode(), event, 0):
                if isinstance(effect, Answer):
                    answers = self._topics.session_responses(effect.node)
                    self._to_edge(answers, session_event.encode(effect.answer))
                elif isinstance(effect, Disconnect):
                    self._to_edge(
                        self._topics.disconnects(effect.node), session_event.encode_disconnect(effect.wanted)
                    )
        else:
            self._persisted.append(key, value, headers)
        return Result()

    def _write_copy(self, topic, value, key, headers, durable):
        if topic == self._topics.persisted:
            offset = self._persisted.append(key, value, headers)
        else:
            offset = self._applications.append(topic, value, headers)
        durable(None, Message(topic, 0, offset))
