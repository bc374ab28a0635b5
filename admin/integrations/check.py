"""`sluicemq integrate --check`: tries every connection of a file at once, without sending a message."""

import asyncio
from collections.abc import Awaitable, Sequence
from dataclasses import dataclass

from admin.errors import AdminError
from admin.integrations.kafka_check import check_kafka
from edge.integrations.integration import Integration
from sluicemq.configuration.integrations.file import Integrations
from sluicemq.kafka_io import KafkaConnection


@dataclass(frozen=True)
class Outcome:
    """The result of one connection."""

    name: str
    is_working: bool
    text: str
    """What was reached, or the error."""


async def check_connections(
    tables: Integrations, integrations: Sequence[Integration], kafka: KafkaConnection | None, prefix: str
) -> list[Outcome]:
    """The Kafka tables are checked if `kafka` is given."""
    checks = [
        (integration.stats.name, check())
        for integration in integrations
        for check in (integration.check_broker, integration.check_target)
    ]
    if kafka:
        kafka_tables = tables.to_kafka | tables.from_kafka
        checks += [
            (name, asyncio.to_thread(check_kafka, table, kafka, prefix))
            for name, table in kafka_tables.items()
        ]
    return await asyncio.gather(*(_outcome(name, check) for name, check in checks))


async def _outcome(name: str, check: Awaitable[str]) -> Outcome:
    try:
        return Outcome(name, True, await check)
    except AdminError as error:
        return Outcome(name, False, str(error))
