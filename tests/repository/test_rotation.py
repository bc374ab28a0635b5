"""Which real-stack tests a CI run has."""

import subprocess
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests import rotation
from tests.rotation import AREAS, MOST_MINUTES, SINKS, TURNS, area_of, choose, left_out_in

ROOT = Path(__file__).parents[2]
PREFIXES = [prefix for area in AREAS for prefix in (*area.tests, *area.sources)]
CHANGES = st.lists(st.sampled_from([*PREFIXES, "README.md"]))


@given(first=st.integers(0, 10_000), changes=st.lists(CHANGES, min_size=4, max_size=4))
def test_four_runs_in_a_row_have_every_area_and_none_exceeds_its_budget(first, changes):
    runs = [choose(number, paths) for number, paths in enumerate(changes, first)]
    assert {area for run in runs for area in run} == set(AREAS)
    assert all(sum(area.minutes for area in run) <= MOST_MINUTES for run in runs)


def test_a_change_to_the_sinks_runs_their_tests_in_every_turn():
    for number, turn in enumerate(TURNS):
        assert choose(number, ["README.md"]) == list(turn)
        assert set(choose(number, ["sinks/job.py", "README.md"])) == {*turn, SINKS}


def test_every_prefix_names_files():
    assert [prefix for prefix in PREFIXES if not any(ROOT.glob(f"{prefix}*"))] == []


def test_a_test_belongs_to_the_area_with_the_longest_match_or_to_none():
    assert "tests/live/failures/" in area_of("tests/live/failures/test_stalls.py::test_a_stall").tests
    assert "tests/live/" in area_of("tests/live/test_wills.py").tests
    assert area_of("tests/new/test_feature.py") is None


@pytest.mark.integration
def test_a_merge_of_several_commits_is_one_turn_and_one_change(tmp_path, monkeypatch):
    def git(*arguments):
        identity = ["-c", "user.name=Test", "-c", "user.email=test@example.com"]
        subprocess.run(["git", *identity, *arguments], cwd=tmp_path, check=True, capture_output=True)  # noqa: S607

    def commit(name):
        (tmp_path / name).touch()
        git("add", name)
        git("commit", "--message", name)

    git("init", "--initial-branch", "main")
    commit("first")
    git("switch", "--create", "change")
    commit("second")
    commit("third")
    git("switch", "main")
    git("merge", "--no-ff", "--no-edit", "change")
    asked = []
    monkeypatch.setattr(rotation, "choose", lambda *arguments: asked.append(arguments) or AREAS[1:])
    assert left_out_in(tmp_path) == AREAS[:1]
    assert asked == [(2, ["second", "third"])]
