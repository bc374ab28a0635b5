"""The scale of seeded tests: `make test` runs a tenth of the seeds, and CI runs them all."""

from __future__ import annotations

import math

import pytest


def seeds(count):
    """The seeds from 0 to `count` - 1, for `parametrize`. All after the first tenth are marked `integration`."""
    quick_count = math.ceil(count / 10)
    others = [pytest.param(seed, marks=pytest.mark.integration) for seed in range(quick_count, count)]
    return [*range(quick_count), *others]
