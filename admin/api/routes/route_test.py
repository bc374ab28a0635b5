"""The route test: which subscribers would receive a message, and why one client would not."""

import sys
from typing import Annotated

from fastapi import APIRouter
from pydantic import BaseModel, ConfigDict, Field

from admin.api.caller import Clients, Viewer
from admin.api.dependencies import NeedsCluster
from admin.clients.subscriptions import SubscriptionQuery
from admin.clients.view import ClusterView
from admin.cluster.receivers import Message, RouteTest, RoutingContext, route_test
from admin.diagnosis.causes import Explanation, Question
from admin.diagnosis.inquiry import inquire
from sluicemq.contracts.session_record import CONNECTED
from sluicemq.formats.topics import MAX_TOPIC_BYTES, validate_topic

router = APIRouter(tags=["cluster"])

_MAX_PAYLOAD_CHARACTERS = 100_000


class RouteQuestion(BaseModel):
    """The message to test."""

    model_config = ConfigDict(extra="forbid")

    topic: Annotated[str, Field(max_length=MAX_TOPIC_BYTES)]
    qos: Annotated[int, Field(ge=0, le=2)] = 1
    client_id: str | None = None
    """The publisher, whose No Local subscriptions are excluded."""


class ClientQuestion(BaseModel):
    """A client, and the message that it should get."""

    model_config = ConfigDict(extra="forbid")

    client_id: Annotated[str, Field(min_length=1, max_length=MAX_TOPIC_BYTES)]
    topic: Annotated[str, Field(max_length=MAX_TOPIC_BYTES)]
    qos: Annotated[int, Field(ge=0, le=2)] = 1
    publisher: Annotated[str, Field(max_length=MAX_TOPIC_BYTES)] | None = None
    """The publisher's client id."""
    payload: Annotated[str, Field(max_length=_MAX_PAYLOAD_CHARACTERS)] | None = None
    """For the router's hooks. By default they are tried on the topic's latest message."""


@router.post("/client/explain")
def explain_client(asked: ClientQuestion, _: Viewer, clients: Clients, cluster: NeedsCluster) -> Explanation:
    """Say whether a client would get a message, and if not, why. Nothing is published."""
    validate_topic(asked.topic)
    return inquire(Question(**asked.model_dump()), clients.view, cluster, clients.waiting)


@router.post("/route-test")
def try_route(asked: RouteQuestion, _: Viewer, clients: Clients, cluster: NeedsCluster) -> RouteTest:
    """List the subscribers and delivery paths for a message, without publishing it."""
    validate_topic(asked.topic)
    table = cluster.table()
    strategies = cluster.share_strategies
    with clients.view.reading() as view:
        matching = view.subscriptions.find(SubscriptionQuery(topic=asked.topic), 0, sys.maxsize)[1]
        around = RoutingContext(cluster.names, lambda client: _is_connected(view, client), table, strategies)
        return route_test(Message(asked.topic, asked.qos, asked.client_id), matching, around)


def _is_connected(view: ClusterView, client_id: str) -> bool | None:
    session = view.sessions.get(client_id)
    return None if session is None else session.state == CONNECTED
