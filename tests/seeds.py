"""The scale of seeded tests: `make test` runs a tenth of the seeds and examples, and CI runs them all."""

import math

import pytest
from hypothesis import settings

FULL_EXAMPLES = 100
"""The examples of a property test in CI, unless it asks for another number."""


def seeds(count):
    """The seeds from 0 to `count` - 1, for `parametrize`. All after the first tenth are marked `integration`."""
    quick_count = math.ceil(count / 10)
    others = [pytest.param(seed, marks=pytest.mark.integration) for seed in range(quick_count, count)]
    return [*range(quick_count), *others]


def examples(count):
    """A `max_examples` for Hypothesis: `count`, scaled as the profile scales its default (tests/conftest.py)."""
    return math.ceil(count * settings().max_examples / FULL_EXAMPLES)
