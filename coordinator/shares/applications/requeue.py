"""Writes the messages that members were not sent back to their shared-subscription topic, marked for their group."""

from __future__ import annotations

import asyncio
import time
from functools import partial
from itertools import count

from contracts.application_shares import source_of
from contracts.link.application_shares import RequeueShared, SharedRequeued, ShareRejection, parse_group
from contracts.shared_record import RecordHeaders, encode_dispatched
from coordinator.context import CoordinatorContext
from coordinator.logs import report
from coordinator.services import Answer, Peer
from coordinator.shares.applications.start_offsets import StartOffsets

# Ascending ids, which the dispatchers of earlier releases do not take for duplicates.
_IDS = count(time.time_ns() // 1_000)


def returned_record(
    context: CoordinatorContext, group: str, headers: RecordHeaders
) -> tuple[str, RecordHeaders]:
    """The Kafka topic and the headers with which a message returns to its group, whose name is the key."""
    topic = context.topics.application_share(parse_group(group).filter)
    return topic, encode_dispatched(headers, source_of("", context.node, 0), next(_IDS), group)


class Requeues:
    """Answers `RequeueShared`, for edges of release 0.2.0."""

    def __init__(self, context: CoordinatorContext, offsets: StartOffsets) -> None:
        self._context = context
        self._offsets = offsets
        self._lookups: dict[str, asyncio.Future[ShareRejection | None]] = {}
        context.services.on_query(RequeueShared, self._requeue)

    def _requeue(self, peer: Peer, query: RequeueShared, answer: Answer) -> None:
        group = query.group
        lookup = self._lookups.get(group)
        if lookup is None and self._offsets.is_prepared(group):
            self._append(query, answer)
            return
        if lookup is None:  # a record for a removed topic would occupy the producer until it times out
            prepare = partial(self._offsets.prepare, group, is_new=False)
            lookup = self._lookups[group] = asyncio.get_running_loop().run_in_executor(None, prepare)
            lookup.add_done_callback(lambda _: self._lookups.pop(group))
        lookup.add_done_callback(partial(self._looked_up, peer, query, answer))

    def _looked_up(
        self, peer: Peer, query: RequeueShared, answer: Answer, lookup: asyncio.Future[ShareRejection | None]
    ) -> None:
        if peer.is_closed:  # its next coordinator is asked again
            return
        if lookup.result() is None:
            self._append(query, answer)
        else:
            answer(SharedRequeued(is_written=False))

    def _append(self, query: RequeueShared, answer: Answer) -> None:
        context = self._context
        group = query.group
        topic, headers = returned_record(context, group, query.headers)
        context.appender.enqueue(
            topic,
            query.value,
            group.encode(),
            [(name, value or b"") for name, value in headers],
            partial(report, lambda result: answer(SharedRequeued(result.error is None))),
        )
