"""Publish a message."""

from fastapi import APIRouter

from admin.api.caller import AppServices, Clients, Operator
from admin.api.messages_models import GivenMessage, PublishedModel
from admin.api.quotas import check_room
from admin.clients.publishing import due_in

router = APIRouter(tags=["messages"])


@router.post("/messages")
def publish_message(
    given: GivenMessage, _: Operator, clients: Clients, services: AppServices
) -> PublishedModel:
    """Publish a message. It is delivered and retained like a client's; 409 if its quota is full."""
    topic, seconds = due_in(given.topic)
    record = given.record()
    check_room(record, clients, services.cluster)
    due_at_ms = clients.publish(record)
    return PublishedModel(topic=topic, is_published=not seconds, due_at_ms=due_at_ms)
