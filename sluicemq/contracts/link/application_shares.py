"""Membership in the share groups of persistent APPLICATIONs. A `group` is `$share/<group>/<filter>`."""

from enum import StrEnum
from typing import Annotated

import msgspec

from sluicemq.contracts.link.messages import Event, Query, Request
from sluicemq.formats.errors import TopicError
from sluicemq.formats.topics import ShareFilter, parse_share, validate_filter


def parse_group(group: str) -> ShareFilter:
    """A group's name and filter; raises `TopicError`."""
    validate_filter(group)
    if (share := parse_share(group)) is None:
        raise TopicError("a share group has the form $share/<group>/<filter>")
    return share


class ShareRejection(StrEnum):
    """Why a client cannot subscribe to a group."""

    NO_TOPIC = "no-topic"
    UNAVAILABLE = "unavailable"
    QUOTA = "quota"


class SharePrepared(Event, frozen=True):
    """Without a rejection, the group will get every later message."""

    rejection: ShareRejection | None = None


class PrepareShare(Query[SharePrepared], frozen=True):
    """Check that a group's Kafka topic exists, and commit the start offsets of a new group."""

    group: str

    def __post_init__(self) -> None:
        parse_group(self.group)


class JoinShare(Request, frozen=True):
    """Add a connected member, or change its QoS."""

    connection_id: Annotated[str, msgspec.Meta(max_length=100)]
    group: str
    client_id: Annotated[str, msgspec.Meta(min_length=1, max_length=65_535)]
    qos: Annotated[int, msgspec.Meta(ge=0, le=2)]

    def __post_init__(self) -> None:
        parse_group(self.group)


class ShareLeft(Event, frozen=True):
    """This coordinator writes nothing more for the member."""


class LeaveShare(Query[ShareLeft], frozen=True):
    """Remove a member."""

    connection_id: str
    group: str
