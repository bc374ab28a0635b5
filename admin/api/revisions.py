"""Lets a client save a change only if nobody else has changed the thing since the client read it."""

from typing import Annotated

from fastapi import Query

Revision = Annotated[
    int | None,
    Query(description="The `revision` that you have read. If it has changed since, the answer is 409."),
]
