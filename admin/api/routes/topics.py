"""The tree of MQTT topics, live."""

from typing import Annotated

from fastapi import APIRouter, Query
from pydantic import BaseModel

from admin.api.caller import Clients, Viewer
from admin.api.paging import Limit, Offset, SearchOrPattern
from admin.api.routes.retained import check_plain_filter
from admin.api.unhooked import SeesUnhooked
from admin.clients.administered import AdministeredClients
from admin.clients.search import matcher
from admin.clients.topic_tree import Branch, fixed_branches, value_of, visible_branches
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.identity.changes import record_change
from sluicemq.identity.roles import UserRole

router = APIRouter(prefix="/topic-tree", tags=["messages"])


class TopicTreeModel(BaseModel):
    """One page of the visible branches."""

    total: int
    items: list[Branch]
    topics: int
    """In the whole tree."""
    watched_seconds: float
    """The time in which the branches' messages were counted."""
    is_full: bool
    """Whether topics are left out, so that a narrower filter shows more."""
    shows_live_values: bool
    """False for a viewer, whose values are those of the retained messages."""


@router.get("")
def show_topic_tree(
    caller: Viewer,
    sees_unhooked: SeesUnhooked,
    clients: Clients,
    filter: Annotated[str, Query(description="MQTT topic filter.")] = "#",
    open: Annotated[list[str] | None, Query(description="A branch whose children are listed.")] = None,
    search: SearchOrPattern = "",
    offset: Offset = 0,
    limit: Limit = 100,
) -> TopicTreeModel:
    """Show the topics under a filter: the retained ones, and those with a message since the first call.

    Repeat the call at least every 15 s, or the tree starts anew. While the router has transformations, a viewer gets
    only the retained topics.
    """
    check_plain_filter(filter)
    if sees_unhooked:
        snapshot = clients.topics.snapshot(filter, caller.user)
    else:
        snapshot = clients.topics.snapshot_of_hooked(filter)
    topics = snapshot.topics
    if search:
        is_match = matcher(search)
        topics = {topic: latest for topic, latest in topics.items() if is_match(topic)}
    branches = visible_branches(topics.items(), fixed_branches(filter).union(open or ()))
    page = branches[offset : offset + limit]
    # A viewer can read retained messages anyway. The others would need an MQTT client's credentials.
    shows_live_values = caller.login.role.includes(UserRole.OPERATOR)
    if shows_live_values:
        if snapshot.is_first_look:
            record_change(f"Watched the messages under {filter}", filter=filter)
        for branch in page:
            branch.value = value_of(topics.get(branch.path))
    _add_retained_values(clients, [branch for branch in page if branch.value is None], sees_unhooked)
    seconds = (epoch_ms() - snapshot.began_at_ms) / 1_000
    return TopicTreeModel(
        total=len(branches),
        items=page,
        topics=len(snapshot.topics),
        watched_seconds=seconds,
        is_full=snapshot.is_full,
        shows_live_values=shows_live_values,
    )


def _add_retained_values(clients: AdministeredClients, branches: list[Branch], sees_unhooked: bool) -> None:
    with clients.view.reading() as view:
        retained = [
            (branch, view.retained.get(branch.path))
            for branch in branches
            if branch.size is not None
            if sees_unhooked or not view.retained.is_withheld(branch.path)
        ]
    previews = clients.payloads.previews([message.place for _, message in retained if message])
    for branch, message in retained:
        branch.value = previews.get(message.place) if message else None
