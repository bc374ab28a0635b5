"""Records of `tbmq.client.attachments`, from an edge's coordinator to a partition's forwarder. MessagePack, no key."""

from typing import Annotated

import msgspec

from sluicemq.contracts.link.forwarding import Command
from sluicemq.formats.message_topics import NODE_ID_PATTERN


class StreamUpdate(msgspec.Struct, frozen=True, array_like=True):
    """An edge's `StreamRequest`, or a heartbeat on its behalf."""

    node: Annotated[str, msgspec.Meta(pattern=rf"^{NODE_ID_PATTERN}\Z")]
    boot: str
    stream: int
    sequence: int
    commands: list[Command] | None = None
    """None in a heartbeat, which repeats the sequence number of the last request."""


class AttachmentRecord(msgspec.Struct, frozen=True):
    """One request, or the heartbeats of all edges that a coordinator serves."""

    updates: list[StreamUpdate]
