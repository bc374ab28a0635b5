"""Applies changes in the identity database to open connections.

One small query polls the revisions; credentials, blocks and providers are read only when theirs has changed. New
providers apply to new connections only.
"""

import asyncio
import logging
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial

from edge.gateway.access.admitted import Admitted
from edge.gateway.access.authenticator import Authenticator
from edge.gateway.access.chains import Chains, Rebuilt
from edge.gateway.access.identities import Identity
from edge.gateway.connections.connection import Connection
from edge.gateway.threads import to_daemon_thread
from edge.mqtt.reason_codes import ReasonCode
from sluicemq.identity.block_list import BlockList
from sluicemq.identity.blocked import BlockedClients
from sluicemq.identity.credentials import Credentials
from sluicemq.identity.database import Database, Group
from sluicemq.identity.errors import IdentityError
from sluicemq.identity.mount_points import MountPoints
from sluicemq.identity.stored_credentials import StoredCredentials

log = logging.getLogger(__name__)

PERIOD = 1.0
"""Seconds between polls."""


@dataclass(frozen=True)
class _Found:
    """The result of a poll."""

    revisions: Mapping[Group, int]
    credentials: Mapping[int, Credentials] | None
    """None if unchanged."""
    blocked: BlockList | None
    """None if unchanged."""
    ended: Collection[Connection] = ()
    """The connections that the new list blocks."""
    rebuilt: Rebuilt | None = None
    """None if unchanged."""
    mount_points: MountPoints | None = None
    """None if the credentials are unchanged."""


class IdentityWatcher:
    """Polls in a thread and applies changes in the event loop."""

    def __init__(
        self, database: Database, chains: Chains | None, admitted: Admitted, authenticator: Authenticator
    ) -> None:
        """Create it in the event loop. `chains` is None if the providers are fixed."""
        self._database = database
        self._credentials = StoredCredentials(database)
        self._blocks = BlockedClients(database)
        self._chains = chains
        self._admitted = admitted
        self._authenticator = authenticator
        self._known: dict[Group, int] = {}
        self._is_unavailable = False
        self._timer: asyncio.TimerHandle | None = None
        self._poll_task: asyncio.Task[None] | None = None
        self._is_stopped = False
        self._loop = asyncio.get_running_loop()

    async def start(self) -> None:
        """Load the block list, then start polling.

        Raises:
            DatabaseUnavailableError: The database does not answer.
        """
        self._take(await to_daemon_thread(partial(self._ask, {}, set(), [])), set(), set())
        self._timer = self._loop.call_later(PERIOD, self._schedule_poll)

    async def stop(self) -> None:
        """Stop polling."""
        self._is_stopped = True
        if self._timer is not None:
            self._timer.cancel()
        if self._poll_task is not None:
            await asyncio.gather(self._poll_task, return_exceptions=True)

    async def look(self) -> None:
        """Poll once."""
        known = dict(self._known)
        if self._admitted.needs_recheck:
            self._admitted.needs_recheck = False
            known.pop(Group.CREDENTIALS, None)
            known.pop(Group.BLOCKED, None)
        present = list(self._admitted)
        ids = {identity.credentials_id for _, identity in present if identity.credentials_id is not None}
        try:
            found = await to_daemon_thread(partial(self._ask, known, ids, present))
        except IdentityError as error:
            if not self._is_unavailable:
                log.warning("Cannot poll the identity database; retrying: %s", error)
            self._is_unavailable = True
            if len(known) != len(self._known):
                self._admitted.needs_recheck = True
            return
        self._is_unavailable = False
        self._take(found, ids, {connection for connection, _ in present})

    def _schedule_poll(self) -> None:
        self._poll_task = self._loop.create_task(self.look())
        self._poll_task.add_done_callback(self._poll_finished)

    def _poll_finished(self, look: asyncio.Task[None]) -> None:
        if not look.cancelled() and (error := look.exception()) is not None:
            log.error("Polling the identity database failed", exc_info=error)
            self._admitted.needs_recheck = True
        if not self._is_stopped:
            self._timer = self._loop.call_later(PERIOD, self._schedule_poll)

    def _ask(
        self, known: Mapping[Group, int], ids: Iterable[int], present: Sequence[tuple[Connection, Identity]]
    ) -> _Found:
        # Runs in a thread. Revisions come first, so that the data is at least as new as they are.
        revisions = self._database.revisions()
        credentials = blocked = mount_points = None
        ended: set[Connection] = set()
        if revisions[Group.CREDENTIALS] != known.get(Group.CREDENTIALS):
            credentials = self._credentials.by_ids(ids)
            mount_points = MountPoints(self._credentials.mount_points())
        if revisions[Group.BLOCKED] != known.get(Group.BLOCKED):
            blocked = BlockList(self._blocks.list())
            ended = {connection for connection, who in present if who.block(blocked)}
        rebuilt = None
        if self._chains is not None and revisions[Group.AUTHENTICATION] != known.get(Group.AUTHENTICATION):
            rebuilt = self._chains.rebuild()
        return _Found(revisions, credentials, blocked, ended, rebuilt, mount_points)

    def _take(self, found: _Found, asked: set[int], seen: set[Connection]) -> None:
        if self._known != found.revisions:
            self._authenticator.revision += 1
        self._known = dict(found.revisions)
        if found.rebuilt is not None and self._chains is not None:
            self._chains.taken(found.rebuilt)
            if found.rebuilt.chain is not None:
                self._authenticator.replace(found.rebuilt.chain)
        if found.blocked is not None:
            self._authenticator.blocked = found.blocked
            for connection, identity in self._admitted:
                if connection in found.ended or (
                    connection not in seen and identity.block(found.blocked)  # accepted meanwhile
                ):
                    self._admitted.end(connection, ReasonCode.ADMINISTRATIVE_ACTION)
        if found.mount_points is not None:
            self._authenticator.tenants.stored = found.mount_points
        if found.credentials is not None:
            for connection, identity in self._admitted:
                self._refresh(connection, identity, found.credentials, asked)
            self._end_surplus(found.credentials)
        if found.credentials is not None or found.rebuilt is not None:
            self._authenticator.end_refused()

    def _end_surplus(self, found: Mapping[int, Credentials]) -> None:
        for id, credentials in found.items():
            if (limit := credentials.limits.connections) is not None:
                for connection in self._admitted.limits.above(id, limit):
                    self._admitted.end(connection, ReasonCode.QUOTA_EXCEEDED)

    def _refresh(
        self, connection: Connection, identity: Identity, found: Mapping[int, Credentials], asked: set[int]
    ) -> None:
        id = identity.credentials_id
        if id is None or self._admitted.get(connection) is None:
            return
        if id not in asked:  # accepted meanwhile
            self._admitted.needs_recheck = True
        elif id not in found or not found[id].is_enabled:
            self._admitted.end(connection, ReasonCode.NOT_AUTHORIZED)
        elif found[id].mount_point != identity.mount_point:  # it reconnects, to a session of its new tenant
            self._admitted.end(connection, ReasonCode.ADMINISTRATIVE_ACTION)
        elif identity.lacks_prefix(found[id].client_id_prefix):
            self._admitted.end(connection, ReasonCode.NOT_AUTHORIZED)
        else:
            self._renew(connection, identity, found[id])

    def _renew(self, connection: Connection, identity: Identity, stored: Credentials) -> None:
        renewed = replace(identity, rules=stored.rules, limits=stored.limits, all_tenants=stored.all_tenants)
        if renewed.rules != identity.rules:
            self._admitted.change(connection, renewed)
        elif renewed != identity:
            self._admitted.add(connection, renewed)
