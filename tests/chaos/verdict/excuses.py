"""The exceptions that the verdict accepts. docs/development/chaos.md has the bounds of each."""

from enum import StrEnum
from typing import NamedTuple

from tests.chaos.history import Connection, Failure, Session


class Excuse(StrEnum):
    """Each is a documented exception to a guarantee, or something that a client cannot know."""

    UNSUBSCRIBED = "released by an UNSUBSCRIBE"
    SESSION_ENDED = "released by the session's end"
    QOS_0_OFFLINE = "QoS 0 while offline"
    QOS_0_FAILURE = "QoS 0 during a failure"
    LIMIT = "above the queue's limit"
    EXPIRED = "expired before it could be delivered"
    MEMBER_LOST = "QoS 2 sent to a member on a lost node"
    MEMBER_LEFT = "QoS 2 sent to a clean member that left"
    LEFT_OR_LIMIT = "sent to a clean member that left, or above the limit"
    KEPT = "kept by a member during a failure"
    PASSED_ON = "passed on by another member"
    RESENT = "resent by its publisher"
    RECONNECT = "resent after a reconnect"
    FORGOTTEN = "resent after a forgotten PUBACK"
    ACKNOWLEDGEMENT_LOST = "PUBACK lost in a failure"
    DISPATCHED_AGAIN = "dispatched again after a failure"
    WRITTEN_AGAIN = "written again after a failure"
    OVERTAKEN = "QoS 0 value overtaken by a newer one"
    SPOOLED = "left in a spool"
    DUE_TOGETHER = "due at about the same time"
    ON_THE_WIRE = "QoS 0 on its way to Kafka"
    SECOND_COPY = "only its resent copy arrived"
    LATE_VALUE = "replaced by a spooled or resent publish"
    VALUE_IN_SPOOL = "value still in a spool"
    REPLACED = "replaced during the read"
    HALF_QUEUE = "live messages filled half the queue"
    READ_AGAIN = "read again after a coordinator's failure"
    NODE_LOST = "its node was lost"
    OFFLINE_EDGE = "connected to an offline edge"
    NO_CONNACK = "CONNECT without a CONNACK"
    UNNOTICED = "closed before the client noticed"
    AT_EDGE = "still in a spool at a backup"
    COUNTED_UNACKNOWLEDGED = "counted, received but not acknowledged"
    COUNTED_NOT_OWED = "counted, queued but not owed"
    UNREPORTED = "counted by a node that then failed"
    MISCOUNTED = "miscounted by the store in a failure"


class Cause(NamedTuple):
    """An event that excuses a limited number of cases. Equal causes share one bound."""

    excuse: Excuse
    event: str
    at: float
    bound: int

    @classmethod
    def of_failure(cls, excuse: Excuse, failure: Failure, whom: str, bound: int) -> Cause:
        """A failure, as it concerns one client or group."""
        event = f"the failure of {failure.component} ({failure.role}) at {failure.began_at:.1f} s, for {whom}"
        return cls(excuse, event, failure.began_at, bound)

    @classmethod
    def of_end(cls, excuse: Excuse, session: Session, connection: Connection, bound: int) -> Cause:
        """The end of a connection."""
        event = f"the end of {session.client}@{connection.node} at {connection.ended_at:.1f} s"
        return cls(excuse, event, connection.ended_at, bound)
