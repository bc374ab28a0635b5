"""Shared-subscription topics for APPLICATION clients, in Kafka and in the identity database."""

from collections.abc import Iterator
from contextlib import contextmanager
from http import HTTPStatus
from typing import Annotated

from fastapi import APIRouter, Query
from pydantic import BaseModel, Field

from admin.api.caller import AppServices, Operator, Viewer
from admin.api.dependencies import NeedsCluster
from admin.api.paging import Limit, Offset, Page, Search, page
from admin.api.problems import ProblemError
from admin.api.services import Services
from admin.cluster.cluster import ObservedCluster
from admin.share_entities import Reconciliation, ShareEntities, ShareEntity
from sluicemq.identity.errors import EntryNotFoundError

router = APIRouter(prefix="/shared-subscriptions", tags=["shared subscriptions"])

_MAX_PARTITIONS = 1_000
"""Kafka allows more, but they would not add throughput."""


class GivenEntity(BaseModel):
    """A shared-subscription topic to create."""

    filter: str
    """Without `$share/<group>/`: all groups read the same Kafka topic."""
    partitions: Annotated[int | None, Field(ge=1, le=_MAX_PARTITIONS)] = None
    """Limits how many gateways can share the work. Defaults to 4 and cannot change later."""


class EntityModel(BaseModel):
    """A shared-subscription topic."""

    filter: str | None
    """Null if the Kafka topic has a hashed name that is not in the database."""
    partitions: int
    kafka_topic: str
    difference: str
    """How Kafka and the database differ; empty if they agree."""

    @classmethod
    def of(cls, entity: ShareEntity) -> EntityModel:
        """Convert a listed topic."""
        return cls(
            filter=entity.filter,
            partitions=entity.partitions,
            kafka_topic=entity.topic,
            difference=entity.difference,
        )

    def contains(self, text: str) -> bool:
        """Whether the filter or the Kafka topic contains `text`, ignoring case."""
        return text.casefold() in f"{self.filter}\n{self.kafka_topic}".casefold()


@router.get("")
def list_entities(
    _: Viewer,
    services: AppServices,
    cluster: NeedsCluster,
    search: Search = "",
    offset: Offset = 0,
    limit: Limit = 100,
) -> Page[EntityModel]:
    """List the shared-subscription topics found in Kafka or in the database."""
    with _entities(services, cluster) as entities:
        found = [EntityModel.of(entity) for entity in entities.list()]
    return page([entity for entity in found if entity.contains(search)], offset, limit)


@router.post("", status_code=HTTPStatus.CREATED)
def create(given: GivenEntity, _: Operator, services: AppServices, cluster: NeedsCluster) -> EntityModel:
    """Create the Kafka topic that APPLICATION clients need to share a filter."""
    with _entities(services, cluster) as entities:
        made = entities.create(given.filter, given.partitions)
    if given.partitions is not None and made.partitions != given.partitions:
        raise ProblemError(
            HTTPStatus.CONFLICT,
            f"the topic already exists with {made.partitions} partitions, and the count cannot change",
        )
    return EntityModel(filter=given.filter, partitions=made.partitions, kafka_topic=made.name, difference="")


@router.delete("", status_code=HTTPStatus.NO_CONTENT)
def remove(
    _: Operator,
    services: AppServices,
    cluster: NeedsCluster,
    filter: Annotated[str, Query(description="The filter, without a share prefix.")],
) -> None:
    """Delete a shared-subscription topic and its unconsumed messages. Its subscribers receive no more."""
    with _entities(services, cluster) as entities:
        if entities.remove(filter) is None:
            raise EntryNotFoundError(f"no shared-subscription topic for {filter!r}")


@router.post("/reconcile")
def reconcile(_: Operator, services: AppServices, cluster: NeedsCluster) -> Reconciliation:
    """Create missing Kafka topics and store missing database entries. Nothing is deleted."""
    with _entities(services, cluster) as entities:
        return entities.reconcile()


@contextmanager
def _entities(services: Services, cluster: ObservedCluster) -> Iterator[ShareEntities]:
    with cluster.kafka.topics() as administration:
        yield ShareEntities(administration, cluster.names, services.shared)
