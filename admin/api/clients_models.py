"""API models for sessions and subscriptions."""

from dataclasses import asdict
from typing import Annotated, Literal

from pydantic import BaseModel, ConfigDict, Field

from admin.api.explanations import explain
from admin.clients.queued import ApplicationMessages, DeviceMessages
from admin.cluster.drops import describe_drop
from admin.formatting import mqtt_version
from sluicemq.contracts.client_activity import ClientActivity, Refusal, Traffic
from sluicemq.contracts.client_drops import ClientDrops
from sluicemq.contracts.login import RefusedLogin
from sluicemq.contracts.session_event import NEVER, Subscription
from sluicemq.contracts.session_record import CONNECTED, SessionRecord, StoredWill
from sluicemq.contracts.subscription_record import SubscriptionRecord
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.formats.headers import RETAIN, first


class SubscriptionModel(BaseModel):
    """A client's subscription."""

    client_id: str
    filter: str
    """Including any share prefix."""
    share_group: str | None
    topic_filter: str
    """The filter without its share prefix."""
    qos: int
    no_local: bool
    retain_as_published: bool
    retain_handling: int
    subscription_id: int | None
    node: str
    """The client's current node, or the one it subscribed on."""
    kind: str
    """`node`: delivered only while connected; `device` or `app`: queued while offline."""
    is_online: bool
    """For a shared subscription, whether this member can receive messages now."""

    @classmethod
    def of(cls, record: SubscriptionRecord) -> SubscriptionModel:
        """Convert a subscription record."""
        return cls(
            client_id=record.client_id, filter=record.subscribed_filter, share_group=record.share_group,
            topic_filter=record.filter, qos=record.qos, no_local=record.no_local,
            retain_as_published=record.retain_as_published, retain_handling=record.retain_handling,
            subscription_id=record.subscription_id, node=record.node, kind=record.kind, is_online=record.online,
        )  # fmt: skip


class GivenSubscription(BaseModel):
    """A subscription to create or update."""

    model_config = ConfigDict(extra="forbid")

    filter: str
    qos: Annotated[int, Field(ge=0, le=2)] = 0
    no_local: bool = False
    retain_as_published: bool = False
    retain_handling: Annotated[int, Field(ge=0, le=2)] = 0
    """Retained messages: 0 send, 1 send if the subscription is new, 2 do not send."""
    subscription_id: Annotated[int, Field(ge=1, le=268_435_455)] | None = None

    def subscription(self) -> Subscription:
        """Convert to the form that a session command carries."""
        return Subscription(
            self.filter, self.qos, self.no_local, self.retain_as_published, self.retain_handling,
            self.subscription_id,
        )  # fmt: skip


class _Session(BaseModel):
    client_id: str
    user_name: str | None
    credentials: str | None
    """The provider and name that authenticated the client, such as `basic:sensors`; null if none did."""
    state: str
    """`connected` or `offline`."""
    is_connected: bool
    node: str
    """The client's current or last node."""
    address: str | None
    """The client's remote address."""
    client_type: str
    protocol: int
    protocol_name: str
    keep_alive: int
    """Seconds, as requested by the client."""
    clean_start: bool
    expiry_seconds: int | None
    """The session expiry interval; null if the session never expires."""
    is_persistent: bool
    """Whether messages are queued while the client is offline."""
    connected_at_ms: int
    disconnected_at_ms: int | None
    expires_at_ms: int | None
    """Null while the client is connected, or if the session never expires."""
    warning: str


class ClientModel(_Session):
    """A summary of a client's session."""

    subscriptions: int

    @classmethod
    def of(cls, client_id: str, session: SessionRecord, subscriptions: int) -> ClientModel:
        """Convert a session record."""
        return cls.model_validate({**_fields(client_id, session), "subscriptions": subscriptions})


class DeviceMessagesModel(BaseModel):
    """A DEVICE's queued messages. If the counts are null, `detail` gives the reason."""

    kind: Literal["device"] = "device"
    stored: int | None
    """Unacknowledged messages, including those of a long queue that only the log has."""
    released: int | None
    """QoS 2 messages that the client has received but not completed."""
    behind: int | None
    """Log records not yet written to the store."""
    detail: str


class ApplicationMessagesModel(BaseModel):
    """An APPLICATION's queued messages."""

    kind: Literal["application"] = "application"
    kafka_topic: str
    lag: int | None
    """Unacknowledged records, including some that are not messages."""
    detail: str


class WillModel(BaseModel):
    """A client's will message."""

    topic: str
    qos: int
    retain: bool
    payload_size: int
    delay_seconds: int
    due_at_ms: int | None
    """When the will is published unless the client reconnects; null while connected."""


class RefusedLoginModel(BaseModel):
    """Another login that has tried to connect with a persistent session's client id."""

    credentials: str | None
    """Null if it had not authenticated."""
    subject: str | None
    address: str | None
    at_ms: int


class HandoverModel(BaseModel):
    """Logins are credentials such as `basic:sensors`, all those of a provider such as `jwt`, or `any`."""

    model_config = ConfigDict(extra="forbid")

    holder: str | None = Field(None, min_length=1)
    """Select the sessions of these logins."""
    client_id: str | None = Field(None, min_length=1)
    """Select only this client's session."""
    successor: str | None = Field(min_length=1)
    """Who may have them. Null withdraws a handover that is still open."""


class HandedOver(BaseModel):
    """The result of a handover."""

    sessions: int


Messages = Annotated[DeviceMessagesModel | ApplicationMessagesModel, Field(discriminator="kind")]


class ClientDetailsModel(_Session):
    """A client's session with its subscriptions, queued messages and will."""

    subscriptions: list[SubscriptionModel]
    messages: Messages | None
    """Null unless the session is persistent."""
    will: WillModel | None
    subject: str | None
    """The verified name that tells this client from others with its credentials, such as a common name."""
    successor: str | None
    """The logins to which the session has been handed over, until one of them connects."""
    refused: RefusedLoginModel | None
    """The latest CONNECT that was refused because the session belongs to another login."""
    explanation: str
    """A human-readable summary."""

    @classmethod
    def whole(
        cls, client_id: str, session: SessionRecord, subscriptions: list[SubscriptionRecord],
        messages: DeviceMessages | ApplicationMessages | None, will: StoredWill | None,
    ) -> ClientDetailsModel:  # fmt: skip
        """Combine data from the view and the stores."""
        waiting: Messages | None = None
        if isinstance(messages, DeviceMessages):
            waiting = DeviceMessagesModel(**asdict(messages))
        elif messages is not None:
            waiting = ApplicationMessagesModel(**asdict(messages))
        return cls.model_validate(
            {
                **_fields(client_id, session),
                "subscriptions": [SubscriptionModel.of(subscription) for subscription in subscriptions],
                "messages": waiting,
                "will": None if will is None else _will(will),
                "subject": session.subject or None,
                "successor": session.successor or None,
                "refused": None if session.refused is None else _refused(session.refused),
                "explanation": explain(session, len(subscriptions), messages, will, epoch_ms()),
            }
        )


class DropsModel(BaseModel):
    """The messages from or to a client that were dropped for one reason."""

    reason: str
    description: str
    count: int
    """A lower bound if very many clients have had drops."""
    last_at_ms: int


class ActivityModel(BaseModel):
    """What a client has done, as its current or last node knows it."""

    traffic: Traffic | None
    """Since its CONNECT; null while it is offline."""
    drops: list[DropsModel]
    refusals: list[Refusal]
    """Its last few refused filters and publishes, newest first."""

    @classmethod
    def of(cls, activity: ClientActivity, from_queue: list[ClientDrops]) -> ActivityModel:
        """Combine the node's answer with the drops that the session sink has reported."""
        drops = [_drops("node", entry) for entry in activity.drops]
        drops += [_drops("sink", entry) for entry in from_queue]
        return cls(traffic=activity.traffic, drops=drops, refusals=list(activity.refusals))


def _drops(component: str, drops: ClientDrops) -> DropsModel:
    description = describe_drop(component, drops.reason)
    return DropsModel(
        reason=drops.reason, description=description, count=drops.count, last_at_ms=drops.last_at_ms
    )


def _refused(refused: RefusedLogin) -> RefusedLoginModel:
    return RefusedLoginModel(
        credentials=refused.login.credentials or None,
        subject=refused.login.subject or None,
        address=refused.address or None,
        at_ms=refused.at_ms,
    )


def _will(stored: StoredWill) -> WillModel:
    return WillModel(
        topic=stored.will.topic, qos=stored.will.qos, retain=first(stored.will.headers, RETAIN) == b"1",
        payload_size=int(stored.will.payload), delay_seconds=stored.will.delay, due_at_ms=stored.due_at_ms,
    )  # fmt: skip


def _fields(client_id: str, session: SessionRecord) -> dict[str, object]:
    return {
        "client_id": client_id,
        "user_name": session.user_name,
        "credentials": session.credentials or None,
        "state": session.state,
        "is_connected": session.state == CONNECTED,
        "node": session.node,
        "address": session.address or None,
        "client_type": session.client_type,
        "protocol": session.protocol,
        "protocol_name": mqtt_version(session.protocol),
        "keep_alive": session.keep_alive,
        "clean_start": session.clean_start,
        "expiry_seconds": None if session.expiry == NEVER else session.expiry,
        "is_persistent": session.is_persistent,
        "connected_at_ms": session.connected_at_ms,
        "disconnected_at_ms": session.ended_at_ms or None,
        "expires_at_ms": session.expires_at_ms,
        "warning": session.warning,
    }
