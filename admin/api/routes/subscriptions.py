"""List subscriptions, and change them on a client's behalf."""

from http import HTTPStatus
from typing import Annotated, Literal

from fastapi import APIRouter, Query

from admin.api.caller import Clients, Operator, Viewer
from admin.api.clients_models import GivenSubscription, SubscriptionModel
from admin.api.paging import Limit, Offset, Page, SearchOrPattern, Tenant, page
from admin.api.routes.clients import ClientId
from admin.clients.subscriptions import ShareGroup, SubscriptionQuery
from sluicemq.formats.topics import canonical_filter, validate_topic

router = APIRouter(tags=["subscriptions"])

Filter = Annotated[str, Query(min_length=1, description="The filter as subscribed, share prefix included.")]


@router.get("/subscriptions")
def list_subscriptions(
    _: Viewer,
    clients: Clients,
    tenant: Tenant,
    search: SearchOrPattern = "",
    client_id: str | None = None,
    filter: Annotated[str | None, Query(description="Exactly this filter, as subscribed.")] = None,
    topic: Annotated[str | None, Query(description="Only filters that match this topic.")] = None,
    share_group: str | None = None,
    node: str | None = None,
    sort: Literal["filter", "client_id", "qos", "node"] = "filter",
    descending: bool = False,
    offset: Offset = 0,
    limit: Limit = 100,
) -> Page[SubscriptionModel]:
    """List subscriptions of all clients."""
    if topic is not None:
        validate_topic(topic)
    wanted = None if filter is None else canonical_filter(filter)
    query = SubscriptionQuery(search, wanted, topic, share_group, node, sort, descending, client_id, tenant)
    with clients.view.reading() as view:
        total, found = view.subscriptions.find(query, offset, limit)
    return Page(total=total, items=[SubscriptionModel.of(subscription) for subscription in found])


@router.get("/share-groups")
def list_share_groups(
    _: Viewer,
    clients: Clients,
    tenant: Tenant,
    search: SearchOrPattern = "",
    offset: Offset = 0,
    limit: Limit = 100,
) -> Page[ShareGroup]:
    """List the shared subscriptions that have members, of any client type."""
    with clients.view.reading() as view:
        groups = view.subscriptions.share_groups(search)
    if tenant is not None:
        groups = [group for group in groups if tenant.own_topic(group.filter)]
    return page(groups, offset, limit)


@router.get("/client/subscriptions")
def list_subscriptions_of_client(
    _: Viewer, clients: Clients, client_id: ClientId, offset: Offset = 0, limit: Limit = 100
) -> Page[SubscriptionModel]:
    """List a client's subscriptions, by filter."""
    with clients.view.reading() as view:
        view.sessions.existing(client_id)
        found = view.subscriptions.of_client(client_id)
    return page([SubscriptionModel.of(subscription) for subscription in found], offset, limit)


@router.put("/client/subscriptions")
def put_subscription(
    given: GivenSubscription, _: Operator, clients: Clients, client_id: ClientId
) -> SubscriptionModel:
    """Add or update a subscription for a connected or offline client.

    The client's access rules apply. An offline client's are checked when it returns.
    """
    return SubscriptionModel.of(clients.subscribe(client_id, given.subscription()))


@router.delete("/client/subscriptions", status_code=HTTPStatus.NO_CONTENT)
def remove_subscription(_: Operator, clients: Clients, client_id: ClientId, filter: Filter) -> None:
    """Unsubscribe a client from a filter."""
    clients.unsubscribe(client_id, filter)
