"""An APPLICATION's position in its Kafka topic, from which its session resumes."""

from bisect import bisect_right
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import chain, pairwise

from sluicemq.contracts.persisted_record import Message

MOST_LISTED = 20_000
"""Up to this many offsets in `Progress.acked`, returned messages are listed there. Unlike spans, they can be counted,
and they take less room where returned and kept messages alternate."""
NO_REPEATS = '{"marks":{},"seen":{}}'
"""The empty deduplication state (`sluicemq.contracts.persisted_log.Repeats.to_json`)."""


@dataclass(frozen=True, slots=True)
class Span:
    """All messages of one share group from an offset up to another (exclusive)."""

    group: str
    start: int
    end: int


@dataclass(frozen=True, slots=True)
class Progress:
    """An offset in the Kafka topic, and the acknowledgements beyond it."""

    floor: int
    """Every message before this offset is complete: acknowledged, dropped, or from an earlier session."""
    marks: str = NO_REPEATS
    """The deduplication state (`sluicemq.contracts.persisted_log.Repeats.to_json`) at the floor."""
    acked: tuple[int, ...] = ()
    """Completed ranges above the floor, ascending and flattened: start, end (exclusive), start, end, and so on."""
    received: tuple[int, ...] = ()
    """Offsets that got a PUBREC, so that only PUBREL is resent."""
    returned: tuple[Span, ...] = ()
    """Messages that have returned to their groups, and so are complete. Only the session's owner sets it."""


def ranges_of(offsets: Iterable[int]) -> tuple[int, ...]:
    """Compress ascending offsets into the ranges of `Progress.acked`."""
    bounds: list[int] = []
    for offset in offsets:
        if bounds and bounds[-1] == offset:
            bounds[-1] = offset + 1
        else:
            bounds += (offset, offset + 1)
    return tuple(bounds)


def offsets_of(ranges: tuple[int, ...]) -> Iterator[int]:
    """The reverse of `ranges_of`."""
    for number, (first, end) in enumerate(pairwise(ranges)):
        if number % 2 == 0:
            yield from range(first, end)


def covers(ranges: Sequence[int], offset: int) -> bool:
    """Whether an offset is in a result of `ranges_of`."""
    return bisect_right(ranges, offset) % 2 == 1


def from_offset(ranges: Sequence[int], first: int) -> tuple[int, ...]:
    """The ranges without the offsets before `first`."""
    return _union((max(start, first), end) for start, end in _pairs(ranges))


def with_offsets(ranges: Sequence[int], offsets: Iterable[int]) -> tuple[int, ...]:
    """The ranges with further offsets, which may be in any order."""
    return _union(chain(_pairs(ranges), ((at, at + 1) for at in offsets)))


def only(offsets: Sequence[int]) -> Progress:
    """The progress that leaves just these ascending offsets, and all after the last."""
    return Progress(offsets[0], acked=ranges_of(offsets)[1:-1])


def unfinished(progress: Progress) -> Callable[[int, str], bool]:
    """A test of whether the message with an offset and a filter still needs a PUBLISH."""
    received = set(progress.received)
    returned = _by_group(progress.returned)

    def is_unfinished(offset: int, filter: str) -> bool:
        if offset < progress.floor or offset in received:
            return False
        return not (covers(progress.acked, offset) or covers(returned.get(filter, ()), offset))

    return is_unfinished


def with_completed(progress: Progress, offsets: Iterable[int]) -> Progress:
    """The progress after these messages are complete."""
    return replace(progress, acked=with_offsets(progress.acked, offsets))


def with_returned(
    progress: Progress, covered: range, returned: Sequence[Message], kept: Sequence[Message]
) -> Progress:
    """The progress after some messages have returned. Their groups have no others in `covered`, except for `kept`."""
    if sum(end - start for start, end in _pairs(progress.acked)) + len(returned) <= MOST_LISTED:
        return with_completed(progress, (message.offset for message in returned))
    spans = list(progress.returned)
    for group in sorted({message.filter for message in returned}):
        gaps = ranges_of(message.offset for message in kept if message.filter == group)
        spans += (Span(group, *pair) for pair in _pairs((covered.start, *gaps, covered.stop)))
    joined = (Span(group, *pair) for group, bounds in _by_group(spans).items() for pair in _pairs(bounds))
    return replace(progress, returned=tuple(joined))


def updated(stored: Progress, reported: Progress) -> Progress:
    """A node's report, with what the owner has completed and the node may not know of."""
    floor = reported.floor
    if floor < stored.floor or not (stored.acked or stored.returned):  # the former: the topic was recreated
        return reported
    acked = from_offset((*stored.acked, *reported.acked), floor)
    return replace(
        reported,
        acked=acked,
        returned=tuple(returned_range for returned_range in stored.returned if returned_range.end > floor),
    )


def _by_group(spans: Iterable[Span]) -> dict[str, tuple[int, ...]]:
    pairs: dict[str, list[tuple[int, int]]] = {}
    for span in spans:
        pairs.setdefault(span.group, []).append((span.start, span.end))
    return {group: _union(own) for group, own in pairs.items()}


def _pairs(bounds: Sequence[int]) -> Iterator[tuple[int, int]]:
    return zip(bounds[::2], bounds[1::2], strict=False)


def _union(pairs: Iterable[tuple[int, int]]) -> tuple[int, ...]:
    bounds: list[int] = []
    for start, end in sorted(pairs):
        if bounds and start <= bounds[-1]:
            bounds[-1] = max(bounds[-1], end)
        elif start < end:
            bounds += (start, end)
    return tuple(bounds)
