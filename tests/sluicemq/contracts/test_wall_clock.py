"""Records' times are milliseconds."""

import time

from sluicemq.contracts.wall_clock import epoch_ms


def test_epoch_ms_follows_the_wall_clock() -> None:
    before, found, after = time.time(), epoch_ms(), time.time()
    assert int(before * 1_000) <= found <= after * 1_000 + 1
