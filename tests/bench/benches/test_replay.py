"""The replay benchmark distinguishes heap growth from temporary peaks."""

import pytest

from bench.benches.replay import _growth


def test_a_temporary_heap_peak_is_not_growth() -> None:
    alive, against = _growth([90.0, 95.0, 150.0, 120.0, 125.0, 122.0, 290.0, 120.0])
    assert alive.value == 120.0
    assert alive.note.endswith(": 290")
    assert against.value == 1.0
    assert against.is_met


def test_sustained_heap_growth_misses_the_target() -> None:
    alive, against = _growth([90.0, 95.0, 100.0, 150.0, 200.0, 250.0, 300.0, 350.0])
    assert alive.value == 300.0
    assert against.value == pytest.approx(3.0)
    assert against.is_met is False


def test_three_collections_are_too_few_for_a_result() -> None:
    assert _growth([90.0, 95.0, 100.0]) == []
