"""Search and pagination of lists."""

from collections.abc import Sequence
from typing import Annotated

from fastapi import Depends, Query
from pydantic import BaseModel

from sluicemq.formats.mount_points import MountPoint
from sluicemq.identity.mount_points import typed_mount_point

Search = Annotated[str, Query(description="Case-insensitive substring to search for.", max_length=1000)]
SearchOrPattern = Annotated[
    str,
    Query(
        description="Case-insensitive substring, or a pattern for the whole value if it contains `*` or `?`.",
        max_length=1000,
    ),
]
Offset = Annotated[int, Query(ge=0, description="Number of items to skip.")]
Limit = Annotated[int, Query(ge=1, le=1000, description="Maximum number of items.")]


def _tenant(
    tenant: Annotated[str, Query(description="Only what belongs to the tenant with this mount point.")] = "",
) -> MountPoint | None:
    return MountPoint(typed_mount_point(tenant)) if tenant else None


Tenant = Annotated[MountPoint | None, Depends(_tenant)]


class Page[T](BaseModel):
    """One page of a list."""

    total: int
    """The number of items on all pages."""
    items: list[T]


def page[T](found: Sequence[T], offset: int, limit: int) -> Page[T]:
    """Return one page of `found`."""
    return Page(total=len(found), items=list(found[offset : offset + limit]))
