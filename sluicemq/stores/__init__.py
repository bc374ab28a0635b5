"""Session stores: the unacknowledged messages of persistent clients, in Redis or SQL, behind one interface.

The sink writes and coordinators read. A store is a per-client view of `tbmq.msg.persisted` up to the stored position,
and is rebuilt from that log if lost. Layout: docs/development/persistence-format.md.
"""

from sluicemq.stores.errors import (
    StalePositionError,
    StoreError,
    StoreFullError,
    StoreUnavailableError,
    StoreUrlError,
    StoreVersionError,
)
from sluicemq.stores.open import open_store
from sluicemq.stores.port import (
    DEFAULT_LIMITS,
    ClientBacklog,
    Limits,
    PartitionBatch,
    Position,
    Store,
    StoreCounts,
    StoredMessage,
    WaitingCounts,
)

__all__ = [
    "DEFAULT_LIMITS",
    "ClientBacklog",
    "Limits",
    "PartitionBatch",
    "Position",
    "StalePositionError",
    "Store",
    "StoreCounts",
    "StoreError",
    "StoreFullError",
    "StoreUnavailableError",
    "StoreUrlError",
    "StoreVersionError",
    "StoredMessage",
    "WaitingCounts",
    "open_store",
]
