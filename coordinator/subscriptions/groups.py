"""The members of each share group. The event loop writes them; other threads read them."""

import threading
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from functools import lru_cache

from sluicemq.contracts.session_event import APPLICATION
from sluicemq.contracts.shared_record import is_group
from sluicemq.contracts.subscription_record import APPLICATION_KIND, DEVICE_KIND, SubscriptionRecord


@dataclass(frozen=True, slots=True)
class Member:
    """One client's subscription in a share group."""

    client_id: str
    node: str
    """The gateway that it is, or was, connected to."""
    qos: int
    """The QoS granted."""
    is_persistent: bool
    """Whether its session outlives its connection."""
    is_online: bool = True
    """Whether it is connected; always true for a clean session."""

    @property
    def can_queue(self) -> bool:
        """Whether messages can wait in its session."""
        return self.is_persistent and self.qos > 0


_member = lru_cache(maxsize=100)(Member)
"""A client's records follow each other, so its groups can share one object and its texts."""


def receivers(members: Sequence[Member]) -> list[Member]:
    """The online members that can get a group's parked messages: only persistent ones, if the group has any.

    The messages arrive all at once, which could overflow a clean session's queue.
    """
    persistent = [member for member in members if member.can_queue]
    return [member for member in persistent or members if member.is_online]


class ShareGroups:
    """Group (`$share/<group>/<filter>`) → its members, in the order in which they joined."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._groups: dict[str, dict[str, Member]] = {}
        self._snapshots: dict[str, tuple[Member, ...]] = {}
        self._changed: set[str] = set()
        self._applications: dict[str, set[str]] = {}
        self._online_counts: Counter[str] = Counter()
        self.version = 0
        """Rises after a member has joined or changed."""

    @property
    def has_any(self) -> bool:
        """Whether any group has a member."""
        return bool(self._groups)

    def put(self, record: SubscriptionRecord) -> None:
        """Apply a record. Unshared subscriptions are ignored, and APPLICATIONs have their own dispatchers."""
        if record.share_group is None:
            return
        group = record.subscribed_filter
        if record.kind == APPLICATION_KIND:
            self.remove(record.client_id, group)
            self._applications.setdefault(group, set()).add(record.client_id)
            self.version += 1
            return
        self._remove_application(record.client_id, group)
        member = _member(record.client_id, record.node, record.qos, record.kind == DEVICE_KIND, record.online)
        with self._lock:
            was_online = self._is_online(record.client_id, group)
            self._online_counts[group] += int(member.is_online) - int(was_online)
            self._groups.setdefault(group, {})[record.client_id] = member
            self._change(group)
        self.version += 1

    def remove(self, client_id: str, filter: str) -> None:
        """Apply a tombstone."""
        if not is_group(filter):
            return
        self._remove_application(client_id, filter)
        with self._lock:
            members = self._groups.get(filter)
            if members is None or client_id not in members:
                return
            member = members.pop(client_id)
            self._online_counts[filter] -= int(member.is_online)
            if not members:
                del self._groups[filter], self._online_counts[filter]
            self._change(filter)

    def members(self, group: str) -> tuple[Member, ...]:
        """The members of a group."""
        with self._lock:
            members = self._snapshots.get(group)
            if members is None:
                members = tuple(self._groups.get(group, {}).values())
                if members:
                    self._snapshots[group] = members
            return members

    def has_receiver(self, group: str) -> bool:
        """Whether a member can get the group's parked messages now."""
        return bool(receivers(self.members(group)))

    def has_applications(self, group: str) -> bool:
        """Whether a persistent APPLICATION, connected or not, subscribes to the group. Call it in the event loop."""
        return group in self._applications

    def has_taker(self, client_id: str, group: str, client_type: str) -> bool:
        """Whether another member of a type is online. For APPLICATIONs that is unknown, so any other counts."""
        if client_type == APPLICATION:
            applications = self._applications.get(group, ())
            return len(applications) > (client_id in applications)
        with self._lock:
            return self._online_counts[group] > self._is_online(client_id, group)

    def take_changed(self) -> set[str]:
        """The groups that have changed since the previous call."""
        with self._lock:
            changed = self._changed
            self._changed = set()
            return changed

    def _is_online(self, client_id: str, group: str) -> bool:
        member = self._groups.get(group, {}).get(client_id)
        return member is not None and member.is_online

    def _remove_application(self, client_id: str, group: str) -> None:
        if (applications := self._applications.get(group)) is not None:
            applications.discard(client_id)
            if not applications:
                del self._applications[group]

    def _change(self, group: str) -> None:
        self._snapshots.pop(group, None)
        self._changed.add(group)
