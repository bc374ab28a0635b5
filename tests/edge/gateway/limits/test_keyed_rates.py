"""Rates by key: reconnecting does not reset a rate, and idle keys cost no memory."""

import gc

from hypothesis import given
from hypothesis import strategies as st

from edge.gateway.limits.keyed_rates import KeyedRates
from edge.gateway.limits.rate import take
from sluicemq.configuration.rates import Window


def test_a_long_held_key_keeps_its_remaining_allowance() -> None:
    rates = KeyedRates([Window(1, 10)])
    held = rates.of("a", 0.0)
    for now in range(1, 100):
        rates.of(f"other {now}", now)
    assert rates.of("a", 99.0) is held
    assert take([held], 99.0)
    rates.keep("a", 99.0)
    del held
    gc.collect()
    assert not rates.of("a", 100.0).allows(100.0)


def test_unused_keys_are_evicted() -> None:
    rates = KeyedRates([Window(1, 10)])
    for number in range(1_000):
        rates.of(f"{number}", number)
    gc.collect()
    assert len(rates._rates) <= 20
    rates.keep("nobody", 1_000.0)
    assert rates.of("late", 2_000.0).allows(2_000.0)
    gc.collect()
    assert len(rates._rates) == 1


@given(st.lists(st.tuples(st.sampled_from("ab"), st.floats(0, 7)), max_size=200))
def test_eviction_does_not_change_decisions(steps: list[tuple[str, float]]) -> None:
    """Compared with rates that are never evicted."""
    window = Window(3, 5)
    rates, kept = KeyedRates([window]), {key: KeyedRates([window]).of(key, 0.0) for key in "ab"}
    now = 0.0
    for key, gap in steps:
        now += gap
        assert take([rates.of(key, now)], now) == take([kept[key]], now)
