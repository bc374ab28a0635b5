"""The members of each share group. The event loop writes them; other threads read them."""

import threading
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from functools import lru_cache

from sluicemq.contracts.link.subscriptions import Holder
from sluicemq.contracts.session_event import APPLICATION
from sluicemq.contracts.shared_record import is_group
from sluicemq.contracts.subscription_record import (
    APPLICATION_KIND,
    CLAIM_KIND,
    DEVICE_KIND,
    SubscriptionRecord,
)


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
    clean_queue: str = ""
    """For a clean session, the key of its queue in the persisted log. It has none without a session store."""

    @property
    def has_queue(self) -> bool:
        """Whether it gets QoS 1 and 2 through the persisted log, which keeps them until they are acknowledged."""
        return self.qos > 0 and (self.is_persistent or self.clean_queue != "")

    @property
    def can_queue(self) -> bool:
        """Whether messages can wait for it while it is offline."""
        return self.is_persistent and self.qos > 0


_member = lru_cache(maxsize=100)(Member)
"""A client's records follow each other, so its groups can share one object and its texts."""


def receivers(members: Sequence[Member]) -> list[Member]:
    """The online members that can get a group's parked messages: only those with a queue, if the group has any."""
    queued = [member for member in members if member.has_queue]
    return [member for member in queued or members if member.is_online]


class ShareGroups:
    """Group (`$share/<group>/<filter>`) → its members, in the order in which they joined.

    A group is either of persistent APPLICATIONs or of other clients. A claim counts for its kind as a member does,
    unless the log has the other kind at that point. So of two clients that join at once, the first in the log wins.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._groups: dict[str, dict[str, Member]] = {}
        self._snapshots: dict[str, tuple[Member, ...]] = {}
        self._changed: set[str] = set()
        self._applications: dict[str, dict[str, bool]] = {}
        """By group and client id, whether the member is online, as far as the log shows: only a loss is written."""
        self._claims: dict[str, dict[str, bool]] = {}
        """By group and client id, whether the claim is that of an APPLICATION. A group's claims all agree."""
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
        client_id = record.client_id
        if record.kind == CLAIM_KIND:
            self.remove(client_id, group)
            is_application = record.target is not None
            if not self._has_kind(group, is_application=not is_application):
                self._claims.setdefault(group, {})[client_id] = is_application
            return
        if record.kind == APPLICATION_KIND:
            # First, so that its dispatcher's thread never finds it in neither table.
            self._applications.setdefault(group, {})[client_id] = record.online
            _discard(self._claims, group, client_id)
            self._remove_member(client_id, group)
            self.version += 1
            return
        _discard(self._claims, group, client_id)
        _discard(self._applications, group, client_id)
        is_persistent = record.kind == DEVICE_KIND
        member = _member(
            client_id, record.node, record.qos, is_persistent, record.online, record.target or ""
        )
        with self._lock:
            was_online = self._is_online(record.client_id, group)
            self._online_counts[group] += int(member.is_online) - int(was_online)
            self._groups.setdefault(group, {})[record.client_id] = member
            self._change(group)
        self.version += 1

    def remove(self, client_id: str, filter: str) -> None:
        """Apply a tombstone."""
        if is_group(filter):
            _discard(self._claims, filter, client_id)
            _discard(self._applications, filter, client_id)
            self._remove_member(client_id, filter)

    def holder(self, client_id: str, group: str) -> Holder:
        """The outcome of a client's claim. Call it in the event loop."""
        is_application = self._claims.get(group, {}).get(client_id)
        if is_application is None:
            is_taken = group in self._groups or group in self._applications or group in self._claims
            return Holder.OTHER if is_taken else Holder.NOBODY
        # A coordinator that has loaded a compacted log can have seen a member's record only after the claim.
        return Holder.OTHER if self._has_kind(group, is_application=not is_application) else Holder.CLAIMANT

    def may_receive(self, client_id: str, group: str) -> bool:
        """Whether an APPLICATION is joining a group or is in it, and its node is not lost."""
        return client_id in self._claims.get(group, ()) or self._applications.get(group, {}).get(
            client_id, False
        )

    def _has_kind(self, group: str, *, is_application: bool) -> bool:
        members = self._applications if is_application else self._groups
        return group in members or next(iter(self._claims.get(group, {}).values()), None) is is_application

    def _remove_member(self, client_id: str, filter: str) -> None:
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

    def _change(self, group: str) -> None:
        self._snapshots.pop(group, None)
        self._changed.add(group)


def _discard(table: dict[str, dict[str, bool]], group: str, client_id: str) -> None:
    if (clients := table.get(group)) is not None:
        clients.pop(client_id, None)
        if not clients:
            del table[group]
