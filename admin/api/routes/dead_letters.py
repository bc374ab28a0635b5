"""List, read and resend the dead letters of a bridge or webhook."""

from contextlib import closing
from itertools import islice
from typing import Annotated

from fastapi import APIRouter, Path, Query
from pydantic import BaseModel, ConfigDict, Field

from admin.api.caller import Operator, Viewer
from admin.api.dependencies import NeedsCluster
from admin.api.messages_models import PayloadModel, PropertiesModel
from admin.api.paging import Limit
from admin.api.path_names import PathName
from admin.cluster.dead_letters import DeadLetter

router = APIRouter(prefix="/integrations/{name}/dead-letters", tags=["dead letters"])

MOST_RESENT = 20_000
"""For each request, which then takes a few seconds."""
_MAX_OFFSET = (1 << 63) - 1


class DeadLetterModel(BaseModel):
    """A dead letter, without its content."""

    offset: int
    """Identifies it within its integration."""
    diverted_at_ms: int
    id: str
    """The message's, which a resend keeps."""
    topic: str
    qos: int
    retain: bool
    direction: str | None
    """`in` if it is from a bridge's remote broker, otherwise `out`."""
    error: str

    @classmethod
    def of(cls, letter: DeadLetter) -> DeadLetterModel:
        """Convert one that has an offset."""
        return cls.model_validate(letter.summary())


class WholeDeadLetterModel(DeadLetterModel):
    """A dead letter."""

    published_at_ms: int
    size: int
    """Bytes of its payload."""
    payload: PayloadModel
    properties: PropertiesModel


class DeadLettersModel(BaseModel):
    """One page, newest first."""

    items: list[DeadLetterModel]
    next_before: int | None
    """The `before` of the next page; null on the last."""


class OffsetRange(BaseModel):
    """Some dead letters; by default all."""

    model_config = ConfigDict(extra="forbid")

    from_offset: int = Field(default=0, ge=0, le=_MAX_OFFSET)
    """Inclusive."""
    to_offset: int | None = Field(default=None, ge=0, le=_MAX_OFFSET)
    """Exclusive."""


class ResentModel(BaseModel):
    """The result of a resend."""

    count: int
    remaining: OffsetRange | None
    """The body of the next request; null if all are resent."""


@router.get("")
def list_dead_letters(
    name: PathName,
    _: Viewer,
    cluster: NeedsCluster,
    before: Annotated[int | None, Query(ge=0, le=_MAX_OFFSET, description="End offset, exclusive.")] = None,
    limit: Limit = 100,
) -> DeadLettersModel:
    """List an integration's dead letters with their reasons. They stay after a resend, until Kafka's retention ends."""
    found = [
        DeadLetterModel.of(letter)
        for letter in islice(cluster.dead_letters(name).newest_before(before), limit + 1)
    ]
    return DeadLettersModel(
        items=found[:limit], next_before=found[limit - 1].offset if found[limit:] else None
    )


@router.get("/{offset}")
def read_dead_letter(
    name: PathName, offset: Annotated[int, Path(ge=0, lt=_MAX_OFFSET)], _: Operator, cluster: NeedsCluster
) -> WholeDeadLetterModel:
    """Read a dead letter with its payload and properties. Like other live messages, it is hidden from viewers."""
    letter = cluster.dead_letters(name).at(offset)
    document = letter.document
    return WholeDeadLetterModel(
        **letter.summary(),
        published_at_ms=document.time,
        size=len(document.payload_bytes),
        payload=PayloadModel.of(document.payload_bytes),
        properties=PropertiesModel.of(document.properties),
    )


@router.post("/resend")
def resend_dead_letters(
    name: PathName, wanted: OffsetRange, _: Operator, cluster: NeedsCluster
) -> ResentModel:
    """Append dead letters to their integration's queue, oldest first. No other subscriber gets them."""
    letters = cluster.dead_letters(name)
    kept = letters.offsets()
    end = kept.stop if wanted.to_offset is None else min(wanted.to_offset, kept.stop)
    with closing(letters.between(wanted.from_offset, end)) as found:
        count = letters.resend(islice(found, MOST_RESENT))
        following = next(found, None)  # a request that starts at a letter recognizes the router's repeats
    if following is None or following.offset is None:
        return ResentModel(count=count, remaining=None)
    return ResentModel(count=count, remaining=OffsetRange(from_offset=following.offset, to_offset=end))
