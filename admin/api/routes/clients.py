"""List, inspect and disconnect clients, and clear or hand over their sessions."""

from dataclasses import replace
from http import HTTPStatus
from typing import Annotated, Literal

from fastapi import APIRouter, Query

from admin.api.caller import Clients, Operator, Viewer
from admin.api.clients_models import ActivityModel, ClientDetailsModel, ClientModel, HandedOver, HandoverModel
from admin.api.dependencies import NeedsCluster
from admin.api.paging import Limit, Offset, Page, SearchOrPattern, Tenant
from admin.api.unhooked import HIDDEN_TOPIC, SeesUnhooked
from admin.clients.errors import RejectedError
from admin.clients.handover import Handover
from admin.clients.queued import ApplicationMessages, DeviceMessages
from admin.clients.sessions import ClientQuery
from admin.diagnosis.inquiry import queue_drops
from sluicemq.contracts.client_activity import PUBLISH
from sluicemq.contracts.login import ANY_LOGIN
from sluicemq.contracts.session_event import APPLICATION

router = APIRouter(tags=["clients"])

ClientId = Annotated[str, Query(min_length=1, description="The exact client id.")]
Sort = Literal[
    "client_id", "user_name", "node", "state", "client_type", "protocol", "address", "connected_at_ms",
    "disconnected_at_ms",
]  # fmt: skip


@router.get("/clients")
def list_clients(
    _: Viewer,
    clients: Clients,
    tenant: Tenant,
    search: SearchOrPattern = "",
    connected: bool | None = None,
    client_type: Literal["DEVICE", "APPLICATION"] | None = None,
    node: str | None = None,
    sort: Sort = "client_id",
    descending: bool = False,
    offset: Offset = 0,
    limit: Limit = 100,
) -> Page[ClientModel]:
    """List clients that have a session, connected or not."""
    query = ClientQuery(search, connected, client_type, node, sort, descending, tenant)
    with clients.view.reading() as view:
        total, found = view.sessions.find(query, offset, limit)
        counts = [view.subscriptions.count(client_id) for client_id, _session in found]
    items = [
        ClientModel.of(client_id, session, count)
        for (client_id, session), count in zip(found, counts, strict=True)
    ]
    return Page(total=total, items=items)


@router.get("/client")
def show_client(sees_unhooked: SeesUnhooked, clients: Clients, client_id: ClientId) -> ClientDetailsModel:
    """Show a client's session, subscriptions, queued messages and will."""
    with clients.view.reading() as view:
        session = view.sessions.existing(client_id)
        place = view.sessions.place(client_id)
        will = view.sessions.will(client_id)
        subscriptions = view.subscriptions.of_client(client_id)
    if will is not None and not sees_unhooked:
        will = replace(will, will=replace(will.will, topic=HIDDEN_TOPIC))
    messages: DeviceMessages | ApplicationMessages | None = None
    if session.is_persistent:
        if session.client_type == APPLICATION:
            messages = clients.waiting.of_application(client_id, place)
        else:
            messages = clients.waiting.of_device(client_id)
    return ClientDetailsModel.whole(client_id, session, subscriptions, messages, will)


@router.get("/client/activity")
def show_activity(
    sees_unhooked: SeesUnhooked, clients: Clients, cluster: NeedsCluster, client_id: ClientId
) -> ActivityModel:
    """Ask a client's node for its traffic, its drops, and its last refused filters and publishes."""
    with clients.view.reading() as view:
        session = view.sessions.existing(client_id)
    from_queue = queue_drops(client_id, cluster.states.view)
    activity = cluster.questions.activity(session.node, client_id)
    if not sees_unhooked:
        refusals = (
            replace(refusal, name=HIDDEN_TOPIC) if refusal.action == PUBLISH else refusal
            for refusal in activity.refusals
        )
        activity = replace(activity, refusals=tuple(refusals))
    return ActivityModel.of(activity, from_queue)


@router.post("/client/disconnect", status_code=HTTPStatus.NO_CONTENT)
def disconnect_client(_: Operator, clients: Clients, client_id: ClientId) -> None:
    """Disconnect a client, with reason code 0x98 in MQTT 5. A persistent session is kept."""
    clients.disconnect(client_id)


@router.post("/sessions/hand-over")
def hand_sessions_over(_: Operator, clients: Clients, given: HandoverModel) -> HandedOver:
    """Let other credentials resume persistent sessions. The present ones work until the new ones connect."""
    if given.holder is None and given.client_id is None:
        raise RejectedError("give 'holder', 'client_id' or both, to say which sessions are meant")
    wanted = Handover(given.successor or "", given.holder or ANY_LOGIN, given.client_id)
    return HandedOver(sessions=clients.hand_over(wanted))


@router.delete("/client", status_code=HTTPStatus.NO_CONTENT)
def clear_client(_: Operator, clients: Clients, client_id: ClientId) -> None:
    """Disconnect a client and delete its session, subscriptions and queued messages."""
    clients.clear(client_id)
