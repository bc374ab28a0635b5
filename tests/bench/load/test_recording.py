"""A recording has the totals, and the samples that they come from."""

from itertools import count

from bench.load.recording import record


async def test_the_totals_span_the_samples():
    measured = await record({}, count(100, 10).__next__, 0.25)
    times, counts, cpu = zip(*measured["moments"], strict=True)
    assert measured["seconds"] == times[-1] - times[0] >= 0.25
    assert measured["messages"] == counts[-1] - 100 > 0
    assert measured["cpu"] == cpu[-1]
