"""A clock with stops agrees with counting the seconds one by one."""

from hypothesis import given
from hypothesis import strategies as st

from tests.chaos.history import NEVER
from tests.chaos.verdict.periods import Clock, Period

TIMES = st.integers(0, 40)


@given(st.lists(st.builds(Period, TIMES, TIMES | st.just(NEVER))), TIMES, st.integers(1, 30))
def test_a_clock_runs_only_between_its_stops(stops, at, seconds):
    ticks = [now + 1 for now in range(at, 100) if not any(start <= now < end for start, end in stops)]
    assert Clock(stops).after(at, seconds) == (ticks[seconds - 1] if len(ticks) >= seconds else NEVER)
