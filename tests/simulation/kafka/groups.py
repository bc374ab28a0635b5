"""The group coordinator: the classic protocol with static members, cooperative assignment, and offsets."""

import itertools
from dataclasses import dataclass
from typing import Any, NamedTuple

from confluent_kafka import KafkaError

from tests.simulation.machine.scheduler import scheduler


class Identity(NamedTuple):
    """What a consumer believes itself to be."""

    member_id: str
    instance_id: str | None
    generation: int


@dataclass
class Member:
    client_id: str
    instance_id: str | None
    topics: list[str]
    session_timeout: float
    rebalance_timeout: float
    id: str = ""
    owned: frozenset[tuple[str, int]] = frozenset()
    """What it said it had when it joined."""
    assigned: frozenset[tuple[str, int]] = frozenset()
    heard_at: float = 0.0
    answer_join: Any = None


class Group:
    def __init__(self, broker):
        self.members, self.generation, self.is_rebalancing = {}, 0, False
        self.offsets = {}
        self._broker, self._numbers = broker, itertools.count(1)
        self._pending, self._fetches = {}, []

    def join(self, member, answer):
        """Answers with the member id, the generation and the partitions, or with an error code."""
        if member.id and member.id not in self.members:
            answer(self._rejection(member.instance_id))
            return
        replaced = None if member.id else self._remove_instance(member.instance_id)
        if not member.id:
            member.id = f"{member.client_id}-{next(self._numbers)}"
            scheduler.call_later(member.session_timeout, self._check_session, member.id)
        self.members[member.id], member.heard_at = member, scheduler.now
        if replaced and not self.is_rebalancing:  # A static member gets its partitions back at once.
            member.assigned = replaced.assigned
            answer((member.id, self.generation, member.assigned))
            return
        member.answer_join = answer
        self._rebalance()

    def heartbeat(self, identity):
        """An error code, or None."""
        if (member := self.members.get(identity.member_id)) is None:
            return self._rejection(identity.instance_id)
        member.heard_at = scheduler.now
        return KafkaError.REBALANCE_IN_PROGRESS if self.is_rebalancing else None

    def leave(self, member_id):
        if self.members.pop(member_id, None) is not None:
            self._rebalance()

    def reload(self):
        """After a restart of the broker, every session begins anew."""
        for member in self.members.values():
            member.heard_at = scheduler.now

    def add_offsets(self, transaction, offsets, identity):
        """An error code if the member is outdated (KIP-447). A consumer outside the group is not checked."""
        if identity.member_id and identity.member_id not in self.members:
            return self._rejection(identity.instance_id)
        if identity.member_id and identity.generation != self.generation:
            return KafkaError.ILLEGAL_GENERATION
        self._pending.setdefault(transaction, {}).update(offsets)
        transaction.offsets.append(self)
        return None

    def settle(self, transaction):
        offsets = self._pending.pop(transaction, {})
        if not transaction.is_aborted:
            self.offsets |= offsets
        fetches, self._fetches = self._fetches, []
        for fetch in fetches:
            self.fetch_stable_offsets(*fetch)

    def fetch_stable_offsets(self, partitions, answer):
        """Waits while an open transaction has an offset for one of the partitions."""
        if any(partition in offsets for offsets in self._pending.values() for partition in partitions):
            self._fetches.append((partitions, answer))
        else:
            answer(dict(self.offsets))

    def _rejection(self, instance_id):
        """The error code for a member id that the group does not have."""
        is_replaced = self._find_instance(instance_id) is not None
        return KafkaError.FENCED_INSTANCE_ID if is_replaced else KafkaError.UNKNOWN_MEMBER_ID

    def _find_instance(self, instance_id):
        for member in self.members.values():
            if instance_id is not None and member.instance_id == instance_id:
                return member
        return None

    def _remove_instance(self, instance_id):
        if (member := self._find_instance(instance_id)) is None:
            return None
        if member.answer_join is not None:
            member.answer_join(KafkaError.FENCED_INSTANCE_ID)
        return self.members.pop(member.id)

    def _check_session(self, member_id):
        if (member := self.members.get(member_id)) is None:
            return
        left = member.heard_at + member.session_timeout - scheduler.now
        if member.answer_join is not None or self._broker.is_down:
            left = member.session_timeout
        if left > 0:
            scheduler.call_later(left + 0.001, self._check_session, member_id)
        else:
            self.leave(member_id)

    def _rebalance(self):
        if not self.is_rebalancing:
            self.is_rebalancing = True
            timeout = max((member.rebalance_timeout for member in self.members.values()), default=0)
            scheduler.call_later(timeout, self._stop_waiting, self.generation)
        if all(member.answer_join for member in self.members.values()):
            self._complete()

    def _stop_waiting(self, generation):
        if generation == self.generation and self.is_rebalancing:
            self.members = {id: member for id, member in self.members.items() if member.answer_join}
            self._complete()

    def _complete(self):
        self.generation, self.is_rebalancing = self.generation + 1, False
        owned = {partition for member in self.members.values() for partition in member.owned}
        for id, target in self._targets().items():
            member = self.members[id]
            # A partition that moves is first revoked, and is assigned in a second rebalance.
            member.assigned = frozenset(target) - (owned - member.owned)
            answer, member.answer_join, member.heard_at = member.answer_join, None, scheduler.now
            answer((id, self.generation, member.assigned))

    def _targets(self):
        """An even distribution that moves as few partitions as it can."""
        names = sorted({name for member in self.members.values() for name in member.topics})
        topics = filter(None, map(self._broker.topics.get, names))
        free = [(topic.name, partition.number) for topic in topics for partition in topic.partitions]
        targets = {}
        for id, member in self.members.items():
            targets[id] = [partition for partition in free if partition in member.owned]
            free = [partition for partition in free if partition not in member.owned]
        scheduler.random.shuffle(free)
        shares = list(targets.values())
        while shares:
            smallest, largest = min(shares, key=len), max(shares, key=len)
            if not free and len(largest) - len(smallest) <= 1:
                break
            smallest.append((free or largest).pop())
        return targets
