"""The filters and publishes that a node has refused, for each client's page and for the log."""

import logging
import time

lazy from cachetools import FIFOCache

from sluicemq.contracts.client_activity import Refusal
from sluicemq.contracts.client_drops import shortened
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.telemetry.log_throttle import LogThrottle

log = logging.getLogger(__name__)

MAX_CLIENTS = 2_000
PER_CLIENT = 5
NAME_CHARACTERS = 200
"""With the other two limits, this bounds the memory at about 10 MiB."""
_LOG_SECONDS = 10.0


class Refusals:
    """The last few of each client. They outlast its connection, because a refusal ends that in MQTT 3."""

    def __init__(self) -> None:
        self._by_client = FIFOCache[str, list[Refusal]](MAX_CLIENTS)
        """Clients and their refusals, both oldest first."""
        self._throttle = LogThrottle(_LOG_SECONDS)
        self._unlogged = 0

    def add(self, client_id: str, action: str, name: str, reason: str) -> None:
        """Note a refusal. One that repeats an earlier one only raises its count."""
        client_id = shortened(client_id)
        name = name[:NAME_CHARACTERS]
        others = []
        count = 1
        for earlier in self._by_client.pop(client_id, ()):
            if (earlier.action, earlier.name, earlier.reason) == (action, name, reason):
                count += earlier.count
            else:
                others.append(earlier)
        refusal = Refusal(action, name, reason, count, epoch_ms())
        self._by_client[client_id] = [*others, refusal][-PER_CLIENT:]
        self._log(client_id, refusal)

    def of(self, client_id: str) -> tuple[Refusal, ...]:
        """Newest first."""
        return tuple(reversed(self._by_client.get(shortened(client_id), ())))

    def _log(self, client_id: str, refusal: Refusal) -> None:
        self._unlogged += 1
        if self._throttle.allows(time.monotonic()):
            log.warning(
                "Client %r may not %s to %r: %s (refusals since the last report: %d)",
                client_id,
                refusal.action,
                refusal.name,
                refusal.reason,
                self._unlogged,
                extra={"client": client_id},
            )
            self._unlogged = 0
