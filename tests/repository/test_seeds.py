"""`make test` runs a tenth of the seeds and examples, and CI leaves none out."""

import pytest
from hypothesis import settings

from tests.seeds import examples, seeds


@pytest.mark.parametrize(("count", "quick_count"), [(1, 1), (10, 1), (11, 2), (200, 20)])
def test_the_first_tenth_of_the_seeds_is_quick(count, quick_count):
    cases = seeds(count)
    assert cases[:quick_count] == list(range(quick_count))
    others = [(case.values, [mark.name for mark in case.marks]) for case in cases[quick_count:]]
    assert others == [((seed,), ["integration"]) for seed in range(quick_count, count)]


@pytest.mark.parametrize(("profile", "scaled"), [("quick", 15), ("seeded", 150), ("explore", 150)])
def test_examples_follow_the_profile(profile, scaled, request):
    current = settings.get_current_profile_name()
    request.addfinalizer(lambda: settings.load_profile(current))
    settings.load_profile(profile)
    assert examples(150) == scaled
