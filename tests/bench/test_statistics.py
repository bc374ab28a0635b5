"""Percentiles are measured values."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from bench.statistics import percentile

FINITE = st.lists(st.floats(min_value=0, max_value=1e6), min_size=1)


@pytest.mark.parametrize(
    ("percent", "expected"), [(0, 1), (1, 1), (50, 50), (50.5, 51), (99, 99), (99.9, 100), (100, 100)]
)
def test_percentile_is_nearest_rank(percent: float, expected: float) -> None:
    assert percentile(range(1, 101), percent) == expected


def test_float_rounding_does_not_raise_the_rank() -> None:
    assert percentile(range(1, 1001), 99.9) == 999


@given(FINITE, st.floats(min_value=0, max_value=100))
def test_percentile_is_a_value_that_enough_others_do_not_exceed(values: list[float], percent: float) -> None:
    found = percentile(values, percent)
    assert found in values
    assert sum(value <= found for value in values) >= len(values) * percent / 100 - 1e-6


@pytest.mark.parametrize("percent", [-1, 101])
def test_percentages_are_checked(percent: float) -> None:
    with pytest.raises(ValueError, match="percentage"):
        percentile([1.0], percent)


def test_empty_input_is_rejected() -> None:
    with pytest.raises(ValueError, match="at least one"):
        percentile([], 50)
