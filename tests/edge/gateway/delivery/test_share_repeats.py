"""A node drops only the shared records that it has had."""

from edge.gateway.delivery.fanout import ShareRepeats
from sluicemq.contracts.shared_record import RESERVED, SOURCES, STABLE_SOURCES

ONE, OTHER = STABLE_SOURCES[:2]


def test_an_earlier_offset_is_new_until_it_has_come():
    repeats = ShareRepeats()
    found = [repeats.is_repeat(ONE, offset) for offset in (0, 2, 4, 0, 1, 2, 3, 4, 1, 3)]
    assert found == [False, False, False, True, False, True, False, True, True, True]
    assert not repeats.is_repeat(OTHER, 2)


def test_other_ids_are_never_repeats():
    repeats = ShareRepeats()
    assert not any(repeats.is_repeat(*id) for id in [(SOURCES, 1), (ONE, -1), (ONE, 1 << 70)] * 2)


def test_it_remembers_all_that_a_successor_can_repeat_and_forgets_older_ones():
    repeats, end = ShareRepeats(), 2 * RESERVED
    assert not any(repeats.is_repeat(ONE, offset) for offset in range(end))
    assert all(repeats.is_repeat(ONE, offset) for offset in range(end - RESERVED, end))
    assert not repeats.is_repeat(ONE, 0)


def test_the_oldest_of_many_sources_is_forgotten():
    repeats = ShareRepeats()
    assert not any(repeats.is_repeat(source, 0) for source in STABLE_SOURCES[:1_025])
    assert repeats.is_repeat(OTHER, 0)
    assert not repeats.is_repeat(ONE, 0)
