"""Keeps clients from using up the file descriptors that Kafka, the store and the health checks need."""

import logging
import resource
import sys
import time
from collections.abc import Sequence
from operator import attrgetter

from edge.gateway.admission.admission import ConnectAdmission
from edge.gateway.listeners.guarded_port import GuardedPort
from sluicemq.telemetry.counters import Counters

log = logging.getLogger(__name__)

_RESERVED = 512  # a combined gateway has about 25 Kafka clients, each with up to 3 descriptors per broker
_WARN_EVERY = 60.0  # seconds


class DescriptorBudget:
    """The process's limit on open files, less a reserve, shared by its ports."""

    def __init__(self, ports: Sequence[GuardedPort], admission: ConnectAdmission, counters: Counters) -> None:
        """`ports` may grow later."""
        self._ports = ports
        self._admission = admission
        self._counters = counters
        limit, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
        self.most = sys.maxsize if limit == resource.RLIM_INFINITY else limit - min(_RESERVED, limit // 4)
        """Client sockets."""
        self._warned_at = -_WARN_EVERY

    def make_room(self) -> bool:
        """Whether one more socket may stay open. If necessary, this closes the oldest that is silent or waits."""
        if sum(port.connections for port in self._ports) < self.most:
            return True
        if any(port.close_overdue() for port in self._ports):
            return True
        if unread := [oldest for port in self._ports if (oldest := port.oldest_unread) is not None]:
            self._admission.turn_away(min(unread, key=attrgetter("spoke_at")))
            return True
        self._counters.connections_over_limit += 1
        if (now := time.monotonic()) - self._warned_at >= _WARN_EVERY:
            self._warned_at = now
            log.warning(
                "Closing new connections: %d are open; raise the hard limit of open files (ulimit -Hn)",
                self.most,
            )
        return False
