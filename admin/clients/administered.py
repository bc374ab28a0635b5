"""Operator actions on clients. Each returns only once its effect is visible in the cluster view."""

import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from admin.clients.commands import ROUND_TRIPS, TIMEOUT_SECONDS, Commands
from admin.clients.delayed import Outcome, Pending
from admin.clients.errors import (
    ClusterTimeoutError,
    ConflictError,
    NotFoundError,
    RejectedError,
)
from admin.clients.follower import KafkaFollower
from admin.clients.handover import Handover, hand_over
from admin.clients.outcomes import recorded
from admin.clients.payloads import Payloads
from admin.clients.publishing import Publisher
from admin.clients.queued import QueuedMessages
from admin.clients.topic_watch import TopicWatch, read_publishes
from admin.clients.view import ClusterView, follow_cluster
from sluicemq.contracts import delayed_record
from sluicemq.contracts.command_answer import MOVED, NO_SESSION, NOT_CONNECTED, CommandAnswer
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.publish_record import PublishRecord
from sluicemq.contracts.session_event import CHANGE, CLEAR, DISCONNECT, Subscription
from sluicemq.contracts.session_record import CONNECTED
from sluicemq.contracts.subscription_record import SubscriptionRecord
from sluicemq.formats.errors import TopicError
from sluicemq.formats.mount_points import MountPoint, split_client_id
from sluicemq.formats.topics import EXCLUSIVE_PREFIX, canonical_filter, validate_filter
from sluicemq.identity.changes import record_change
from sluicemq.kafka_config.timeouts import round_trip
from sluicemq.kafka_io import Kafka
from sluicemq.kafka_io.writing import Writer
from sluicemq.stores.port import Store

_REJECTIONS = {
    0x87: "the client's access rules do not allow it",
    0x83: "an APPLICATION's shared subscription requires a topic from `sluicemq share create` and a connected client",
    0x8F: "an exclusive filter requires a connected client, gateways with SLUICEMQ_EXCLUSIVE_SUBSCRIPTIONS, and "
    "no share prefix",
    0x97: "another client holds this exclusive filter",
}
"""Explanations of SUBACK reason codes."""
_FAILED = 0x80
_NO_SUBSCRIPTION = 0x11
_LAG_SECONDS = 1.0  # by which the view of another admin server may be ahead
_RETRY_SECONDS = 0.3  # lets a client finish connecting or disconnecting


@dataclass
class AdministeredClients:
    """The client operations behind the API's routes."""

    view: ClusterView
    commands: Commands
    publisher: Publisher
    payloads: Payloads
    waiting: QueuedMessages
    topics: TopicWatch
    close: Callable[[], None] = lambda: None
    """Releases all resources."""
    limit: Callable[[float, float], float] = lambda seconds, _: seconds
    """Extends a limit in seconds by a number of round trips to Kafka."""

    def disconnect(self, client_id: str) -> None:
        """Disconnect a client.

        Raises:
            NotFoundError: The client has no session.
            ConflictError: The client is not connected.
            ClusterTimeoutError: The connection did not end in time.
        """
        before = self._connection(client_id)
        with recorded(f"Disconnected the client {client_id}", client_id=client_id):
            answer = self._send(client_id, DISCONNECT)
            if answer.outcome == NOT_CONNECTED:
                raise ConflictError(f"client {client_id!r} is not connected")

        def is_over() -> bool:
            session = self.view.sessions.get(client_id)
            return session is None or session.state != CONNECTED or session.connection != before

        self._await(is_over, f"the connection of client {client_id!r} has not ended yet")

    def clear(self, client_id: str) -> None:
        """Disconnect a client and delete its session.

        Raises:
            NotFoundError: The client has no session.
            ClusterTimeoutError: The session did not end in time.
        """
        before = self._connection(client_id)
        with recorded(f"Cleared the session of {client_id}", client_id=client_id):
            self._send(client_id, CLEAR)

        def is_gone() -> bool:
            session = self.view.sessions.get(client_id)
            return session is None or session.connection != before

        self._await(is_gone, f"the session of client {client_id!r} has not ended yet")

    def hand_over(self, wanted: Handover) -> int:
        """Let other logins have sessions, with the result and the errors of `handover.hand_over`."""
        return hand_over(wanted, self.view, self.commands, self.limit(TIMEOUT_SECONDS, ROUND_TRIPS))

    def subscribe(self, client_id: str, wanted: Subscription) -> SubscriptionRecord:
        """Add or update a subscription and return its record from the log.

        Raises:
            RejectedError: The filter is invalid.
            NotFoundError: The client has no session.
            ConflictError: The gateway rejected the subscription.
            ClusterTimeoutError: The change was not confirmed in time.
        """
        filter = _valid(wanted.filter)
        tenant, _ = split_client_id(client_id)
        if tenant and MountPoint(tenant).own_filter(filter) is None:
            example = MountPoint(tenant).filter(filter)
            raise RejectedError(f"the client can receive only under its mount point: write {example!r}")
        floors = self.commands.newest_publishes()
        asked = Subscription(
            filter, wanted.qos, wanted.no_local, wanted.retain_as_published, wanted.retain_handling,
            wanted.subscription_id, floors, by_administrator=True,
        )  # fmt: skip
        with recorded(
            f"Subscribed {client_id} to {filter}", client_id=client_id, filter=filter, qos=asked.qos
        ):
            answer = self._send(client_id, CHANGE, (asked,))
            [reason] = answer.reasons or (_FAILED,)
            if reason >= _FAILED:
                why = _REJECTIONS.get(reason, f"the gateway rejected it with reason code 0x{reason:02X}")
                raise ConflictError(f"cannot subscribe client {client_id!r} to {filter!r}: {why}")
        shown = filter.removeprefix(EXCLUSIVE_PREFIX)  # the log stores it without the prefix

        def is_visible() -> bool:
            record = self.view.subscriptions.get(client_id, shown)
            return record is not None and _options(record) == _options(asked)

        self._await(is_visible, "the subscription was added but is not visible yet")
        with self.view.reading() as view:
            record = view.subscriptions.get(client_id, shown)
        if record is None:
            raise NotFoundError(f"client {client_id!r} has just unsubscribed from {filter!r}")
        return record

    def unsubscribe(self, client_id: str, filter: str) -> None:
        """Remove a client's subscription.

        Raises:
            RejectedError: The filter is invalid.
            NotFoundError: The session or the subscription does not exist.
            ClusterTimeoutError: The change was not confirmed in time.
        """
        filter = _valid(filter)
        with recorded(f"Unsubscribed {client_id} from {filter}", client_id=client_id, filter=filter):
            answer = self._send(client_id, CHANGE, (), (filter,))
            if answer.reasons == (_NO_SUBSCRIPTION,):
                raise NotFoundError(f"client {client_id!r} has no subscription to {filter!r}")
        # An exclusive claim and its subscription are two records, which can arrive in either order.
        removed = {filter, filter.removeprefix(EXCLUSIVE_PREFIX)}
        self._await(
            lambda: all(
                self.view.subscriptions.get(client_id, removed_filter) is None for removed_filter in removed
            ),
            "the subscription was removed but is still visible",
        )

    def publish(self, record: PublishRecord) -> int:
        """Publish or schedule a message, with the result and the errors of `Publisher.publish`."""
        details = {
            "topic": record.topic,
            "qos": record.qos,
            "retain": record.retain,
            "size": len(record.payload),
        }
        with recorded(f"Published a message to {record.topic}", **details):
            return self.publisher.publish(record)

    def delete_retained(self, topic: str) -> None:
        """Delete a topic's retained message by publishing an empty one.

        Raises:
            NotFoundError: The topic has no retained message.
            ClusterTimeoutError: The deletion was not confirmed in time.
        """
        with self.view.reading() as view:
            before = view.retained.get(topic)
        if before is None:
            raise NotFoundError(f"no retained message on {topic!r}")
        with recorded(f"Deleted the retained message on {topic}", topic=topic):
            self.publisher.publish(PublishRecord(topic, b"", qos=1, retain=True))

        def is_gone() -> bool:
            held = self.view.retained.get(topic)
            return held is None or held.place != before.place

        self._await(is_gone, "the message was deleted but is still visible")

    def cancel_delayed(self, topic: str, id: str) -> None:
        """Cancel a delayed message. If this returns, it is never published. The call may be repeated.

        Raises:
            ConflictError: It has been published.
            NotFoundError: It is not waiting, and its outcome is unknown.
            ClusterTimeoutError: No scheduler has decided in time.
        """
        key = delayed_record.encode_key(topic, id)
        self.view.follower.wait_for(
            lambda: self.view.delayed.get(key) is not None, self.limit(_LAG_SECONDS, 2)
        )
        with self.view.reading() as view:
            found = view.delayed.get(key)
        if found is None:
            raise NotFoundError(
                f"no delayed message {id[:80]!r} is waiting on {topic[:80]!r}: it may have been published or cancelled"
            )
        outcome = self._cancel(key, found) if isinstance(found, Pending) else found
        if outcome is Outcome.PUBLISHED:
            raise ConflictError(f"too late: the delayed message on {topic[:80]!r} has already been published")

    def _cancel(self, key: bytes, pending: Pending) -> Outcome | None:
        message = pending.message
        details = {"topic": message.topic, "id": message.id, "client_id": message.client_id}
        self.publisher.request_cancellation(key, pending.partition)
        record_change(f"Requested the cancellation of a delayed message on {message.topic}", **details)
        self._await(
            lambda: pending.outcome is not None,
            "no coordinator has confirmed the cancellation, so the message may still be published",
        )
        if pending.outcome is Outcome.CANCELLED:
            record_change(f"Cancelled a delayed message on {message.topic}", **details)
        return pending.outcome

    def _connection(self, client_id: str) -> str:
        with self.view.reading() as view:
            return view.sessions.existing(client_id).connection

    def _send(
        self, client_id: str, action: str, subscriptions: tuple[Subscription, ...] = (), filters: tuple[str, ...] = ()
    ) -> CommandAnswer:  # fmt: skip
        """Send a command, retrying if the client's connection changes meanwhile."""
        began_at = time.monotonic()
        while True:
            answer = self.commands.send(client_id, action, subscriptions, filters)
            if answer.outcome == NO_SESSION:
                raise NotFoundError(f"client {client_id!r} has no session")
            if answer.outcome != MOVED:
                return answer
            if time.monotonic() - began_at > self.limit(TIMEOUT_SECONDS, ROUND_TRIPS):
                raise ClusterTimeoutError(f"client {client_id!r} keeps reconnecting: try again")
            self.view.follower.wait_for(lambda: False, _RETRY_SECONDS)

    def _await(self, predicate: Callable[[], bool], failure: str) -> None:
        if not self.view.follower.wait_for(predicate, self.limit(TIMEOUT_SECONDS, ROUND_TRIPS)):
            raise ClusterTimeoutError(f"{failure}: check again shortly")


def open_clients(kafka: Kafka, prefix: str, open_store: Callable[[], Store] | None) -> AdministeredClients:
    """Start following a cluster without waiting for Kafka; the view reports its availability.

    Args:
        kafka: The Kafka connection.
        prefix: The Kafka topic prefix.
        open_store: Opens the session store on first use; None if no store is configured.

    Raises:
        ContractError: The prefix is invalid.
    """
    topics = KafkaTopics(prefix)
    view, following = follow_cluster(kafka, topics)
    waiting = QueuedMessages(kafka, topics, open_store)
    writer = Writer(kafka)
    watch = TopicWatch(view, partial(read_publishes, kafka, topics.publishes))
    following.start()
    return AdministeredClients(
        view, Commands(kafka, topics, writer), Publisher(kafka, topics, writer), Payloads(kafka, topics), waiting,
        watch, lambda: _close(following, waiting, watch), round_trip(kafka).limit,
    )  # fmt: skip


def _close(following: KafkaFollower, waiting: QueuedMessages, watch: TopicWatch) -> None:
    watch.close()
    following.stop()
    waiting.close()


def _valid(filter: str) -> str:
    filter = canonical_filter(filter)
    try:
        validate_filter(filter)
    except TopicError as error:
        raise RejectedError(str(error)) from None
    return filter


def _options(subscription: Subscription | SubscriptionRecord) -> tuple[object, ...]:
    return (
        subscription.qos,
        subscription.no_local,
        subscription.retain_as_published,
        subscription.retain_handling,
        subscription.subscription_id or None,
    )
