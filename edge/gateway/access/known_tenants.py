"""What a node knows of the cluster's tenants: whether there is one, and which names clash with another's.

A tenant exists once stored credentials have its mount point, or one of its clients has connected anywhere. The
coordinator tells of other nodes' clients. It answers requests in order, so that precedes a node's first CONNACK.
An edge that is cut off goes by the database and its own clients; until it is back, no other node's messages reach it.
"""

from collections.abc import Callable
from functools import partial

from sluicemq.contracts.link.messages import CoordinatorChanged
from sluicemq.contracts.link.port import Link
from sluicemq.contracts.link.tenants import FindTwin, TenantsChanged, TwinFound, WatchTenants
from sluicemq.identity.mount_points import MountPoints, twin_refusal


class KnownTenants:
    """It holds only the names of stored credentials and of this node's clients (I13)."""

    def __init__(self, first_appeared: Callable[[], None], refuse: Callable[[str, str], None]) -> None:
        """`refuse` takes a stated mount point that the cluster does not accept, and the reason."""
        self.stored = MountPoints()
        self._first_appeared = first_appeared
        self._refuse = refuse
        self._link: Link | None = None
        self._in_cluster = False
        self._on_this_node = False
        self._asked: set[str] = set()

    @property
    def exist(self) -> bool:
        """Whether there is a tenant."""
        return bool(self.stored) or self._in_cluster or self._on_this_node

    def follow(self, link: Link) -> None:
        """Begin to learn of other nodes' tenants. Call it before accepting clients."""
        self._link = link
        link.listen(TenantsChanged, self._cluster_changed)
        link.listen(CoordinatorChanged, lambda _: link.ask(WatchTenants(), self._cluster_changed))
        link.ask(WatchTenants(), self._cluster_changed)

    def admit(self, mount_point: str, *, is_stated: bool) -> None:
        """Note a tenant's client, before it asks for its session. `is_stated`: by a token or an HTTP service."""
        existed = self.exist
        self._on_this_node = True
        if not existed:
            self._first_appeared()
        if is_stated and self._link is not None and mount_point not in self._asked:
            self._asked.add(mount_point)
            self._link.ask(FindTwin(mount_point), partial(self._twin_found, mount_point))

    def _twin_found(self, mount_point: str, answer: TwinFound) -> None:
        if answer.twin and mount_point not in self.stored:
            self._asked.discard(mount_point)  # so that its next client is refused too
            self._refuse(mount_point, twin_refusal(mount_point, answer.twin))

    def _cluster_changed(self, event: TenantsChanged) -> None:
        existed = self.exist
        if self._in_cluster and not event.exist:  # an administrator has removed the last one
            self._on_this_node = False
            self._asked.clear()
        self._in_cluster = event.exist
        if self.exist and not existed:
            self._first_appeared()
