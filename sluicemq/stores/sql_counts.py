"""Counts the messages of several clients. A statement that deletes for all of them reports only their sum."""

from collections import Counter
from collections.abc import Mapping
from functools import cache
from itertools import batched
from typing import Any, Literal

from sqlalchemy import Connection, Select, bindparam, func, select

from sluicemq.stores.tables import MESSAGES

_PER_READ = 32  # clients; each number up to this has its own prepared statement


def count_below(
    connection: Connection,
    partition: int,
    column: Literal["log_offset", "expires_at_ms"],
    bounds: Mapping[str, int],
) -> Counter[str]:
    """By client id, the messages whose column is below that client's bound. Omits clients with none."""
    counts = Counter[str]()
    for names in batched(bounds, _PER_READ, strict=False):
        values: dict[str, Any] = {"partition": partition}
        for number, name in enumerate(names):
            values |= {f"client_{number}": name, f"bound_{number}": bounds[name]}
        row = connection.execute(_statement(column, len(names)), values).one()
        counts.update(dict(zip(names, row, strict=True)))
    return +counts


@cache
def _statement(column: str, clients: int) -> Select[Any]:
    """A subquery for each client uses an index even with stale statistics (`sluicemq.stores.sql_limit`)."""
    counts = (
        select(func.count()).where(
            MESSAGES.c.kafka_partition == bindparam("partition"),
            MESSAGES.c.client_id == bindparam(f"client_{number}"),
            MESSAGES.c[column] < bindparam(f"bound_{number}"),
        )
        for number in range(clients)
    )
    return select(*(count.scalar_subquery() for count in counts))
