"""A recording gives the work done in any interval that it covers."""

from __future__ import annotations

import pytest

from bench.load.recording import Recording, Snapshot, between

SNAPSHOTS: list[Snapshot] = [
    (10.0, 100, {"gw": 0.0, "generator": 0.0}),
    (11.0, 300, {"gw": 0.5, "generator": 0.1}),
    (13.0, 400, {"gw": 0.7, "generator": 0.5}),
]


def test_intervals_are_interpolated_between_samples() -> None:
    assert between(SNAPSHOTS, 10.0, 13.0) == {
        "messages": 300, "seconds": 3.0, "cpu": {"gw": 0.7, "generator": 0.5},
    }  # fmt: skip
    found = between(SNAPSHOTS, 10.5, 12.0)
    assert found["messages"] == pytest.approx(350 - 200)
    assert found["cpu"] == pytest.approx({"gw": 0.6 - 0.25, "generator": 0.3 - 0.05})


@pytest.mark.parametrize(("since", "until"), [(9.0, 12.0), (12.0, 13.1), (12.0, 11.0), (11.0, 11.0)])
def test_an_interval_outside_the_recording_is_rejected(since: float, until: float) -> None:
    with pytest.raises(ValueError, match="not recorded"):
        between(SNAPSHOTS, since, until)


async def test_recording_starts_at_construction() -> None:
    done = iter(range(7, 10_000))
    recording = Recording({}, lambda: next(done))
    await recording.go_on(0.25)
    assert recording.samples[0][1] == 7
    assert recording.seconds >= 0.25
    assert recording.measured()["messages"] == len(recording.samples) - 1
    assert recording.measured()["seconds"] == recording.seconds
    assert set(recording.measured()["cpu"]) == {"generator"}
