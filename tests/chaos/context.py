"""What the clients and the fault injector of a run share."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from ssl import SSLContext

from admin.errors import AdminError
from sluicemq.formats.mount_points import MountPoint
from tests.chaos.history import History, Session
from tests.chaos.plan import Options
from tests.chaos.timeline import Timeline

_POLL_SECONDS = 0.1


class StuckError(AdminError):
    """The broker did not reach an expected state in time."""


@dataclass
class RunContext:
    """The shared state of a run."""

    options: Options
    timeline: Timeline
    history: History
    tls: SSLContext | None = None
    password: bytes | None = None
    """If set, each client logs in with it and its plan's user name."""
    tenant: str = ""
    """If set, each client gives it as its password instead, and the cluster makes that its mount point."""
    is_roaming: bool = False
    """Whether clients currently reconnect and change their subscriptions at random."""
    round_trip: float = 0.0
    """The seconds that a fault adds to every Kafka request. Clients wait longer accordingly."""
    least_pause: float = 0.0
    """Slows all subscribers with Receive Maximum 1 down to one message in so many seconds."""
    present: set[str] = field(default_factory=set)
    """The clients that are connected and not about to leave."""
    draining: asyncio.Event = field(default_factory=asyncio.Event)
    """Set after the last fault: clients stop publishing, and offline ones reconnect."""
    expect_acknowledgement: Callable[[Session, int], None] | None = None
    """Is told the packet id of a session's latest arrival, in a run that can see what reaches the nodes."""

    def cluster_id(self, client_id: str) -> str:
        """A client's id as the cluster knows it, which includes its tenant."""
        return MountPoint(self.tenant).client_id(client_id) if self.tenant else client_id

    @asynccontextmanager
    async def expecting(self, what: str) -> AsyncIterator[None]:
        """Raise `StuckError` if the block outlasts the run's timeout."""
        try:
            async with asyncio.timeout(self.options.timeout):
                yield
        except TimeoutError:
            raise StuckError(f"timed out after {self.options.timeout:g} s waiting for {what}") from None


async def until(condition: Callable[[], bool]) -> None:
    """Poll until a condition holds."""
    while not condition():  # noqa: ASYNC110 - the conditions span many clients
        await asyncio.sleep(_POLL_SECONDS)
