"""Blocked and unauthorized clients."""

from dataclasses import asdict
from http import HTTPStatus

from fastapi import APIRouter, Query
from pydantic import BaseModel, computed_field

from admin.api.caller import AppServices, Operator, Viewer
from admin.api.paging import Limit, Offset, Page, Search, page
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.formats.mount_points import split_client_id
from sluicemq.identity.block_list import Block, Subject
from sluicemq.identity.errors import EntryNotFoundError

router = APIRouter(tags=["blocked and unauthorized clients"])


class BlockModel(BaseModel):
    """A block list entry."""

    subject: Subject
    """The client attribute to match."""
    value: str
    is_pattern: bool = False
    reason: str = ""
    """Free text."""
    expires_at_ms: int | None = None
    """Unix time; null if the entry never expires."""
    mount_point: str | None = None
    """The only tenant that it concerns; empty for the clients outside all tenants, and null for every client."""
    warnings: list[str] = []
    """Why the entry probably blocks less than intended; ignored in a request."""

    @classmethod
    def of(cls, block: Block) -> BlockModel:
        """Convert a stored entry."""
        return cls(**asdict(block), warnings=block.warnings(epoch_ms()))

    def block(self) -> Block:
        """Convert to the stored form."""
        return Block(
            self.subject, self.value, self.is_pattern, self.reason, self.expires_at_ms, self.mount_point
        )


class UnauthorizedModel(BaseModel):
    """A client whose connection was rejected."""

    client_id: str
    """As the cluster names it, if its tenant is known."""
    address: str
    username: str | None
    reason: str
    at_ms: int
    """The Unix time of the last attempt."""
    attempts: int

    @computed_field  # type: ignore[prop-decorator]
    @property
    def mount_point(self) -> str | None:
        """The tenant whose login it has tried; null if it has none, or that is unknown."""
        return split_client_id(self.client_id)[0] or None


class Removed(BaseModel):
    """The number of entries removed."""

    removed: int


@router.get("/blocked")
def list_blocked(
    _: Viewer, services: AppServices, search: Search = "", offset: Offset = 0, limit: Limit = 100
) -> Page[BlockModel]:
    """List blocked clients, including expired entries."""
    needle = search.casefold()
    found = [
        block for block in services.blocked.list() if needle in f"{block.value}\n{block.reason}".casefold()
    ]
    items = [BlockModel.of(block) for block in found[offset : offset + limit]]
    return Page(items=items, total=len(found))


@router.post("/blocked", status_code=HTTPStatus.CREATED)
def block(given: BlockModel, _: Operator, services: AppServices) -> BlockModel:
    """Block a client. A connected client is disconnected within about two seconds."""
    warnings = services.blocked.add(given.block())
    return BlockModel.of(given.block().checked()).model_copy(update={"warnings": warnings})


@router.delete("/blocked", status_code=HTTPStatus.NO_CONTENT)
def unblock(
    _: Operator,
    services: AppServices,
    subject: Subject,
    value: str,
    is_pattern: bool = False,
    mount_point: str | None = None,
) -> None:
    """Unblock a client."""
    services.blocked.remove(Block(subject, value, is_pattern, mount_point=mount_point))


@router.get("/unauthorized")
def list_unauthorized(
    _: Viewer, services: AppServices, search: Search = "", offset: Offset = 0, limit: Limit = 100
) -> Page[UnauthorizedModel]:
    """List recently rejected clients, newest first."""
    needle = search.casefold()
    listed = [
        UnauthorizedModel.model_validate(client, from_attributes=True)
        for client in services.unauthorized.list()
    ]
    found = [
        client
        for client in listed
        if needle in f"{client.client_id}\n{client.username}\n{client.address}".casefold()
    ]
    return page(found, offset, limit)


@router.delete("/unauthorized")
def forget_unauthorized(
    _: Operator,
    services: AppServices,
    client_id: str | None = Query(None, description="The client to remove; default: all."),
) -> Removed:
    """Remove one entry, or all, from the list of rejected clients."""
    if client_id is None:
        return Removed(removed=services.unauthorized.clear())
    if not services.unauthorized.remove(client_id):
        raise EntryNotFoundError(f"{client_id!r} is not listed as unauthorized")
    return Removed(removed=1)
