"""The mutation check finds a module's conditions, counts their outcomes, and breaks one at a time."""

import importlib
import subprocess
import sys
from types import SimpleNamespace

import pytest

from tests.simulation.mutation.conditions import conditions_of
from tests.simulation.mutation.mutants import Mutant, choose
from tests.simulation.mutation.outcomes import ENOUGH, Outcomes
from tests.simulation.results import Results

SOURCE = """
from functools import cache

LARGE = 3 > 2

class Door:
    @classmethod
    def name_of(cls, given, is_public):
        assert given != 0
        is_shown = is_public and given != "secret"
        return (given or "unnamed") if is_shown else None

    @property
    def is_open(self):
        return self.width > 1

@cache
def small(*numbers):
    if not (count := len(numbers)) or count > 9:
        return count
    return [number for number in numbers if number < 3]
"""


@pytest.fixture
def module(tmp_path, monkeypatch):
    (tmp_path / "mutated.py").write_text(SOURCE)
    monkeypatch.syspath_prepend(tmp_path)
    yield importlib.import_module("mutated")
    del sys.modules["mutated"]


def condition(module, text):
    return next(found for found in conditions_of(module) if found.text == text)


def test_conditions_are_the_truth_values_that_functions_decide_by(module):
    assert [found.name.removeprefix("mutated:") for found in conditions_of(module)] == [
        "Door.name_of: is_public",
        "Door.name_of: given != 'secret'",
        "Door.name_of: is_shown",
        "Door.is_open: self.width > 1",
        "small: (count := len(numbers))",
        "small: count > 9",
        "small: number < 3",
    ]


def test_counting_changes_no_result(module):
    name_of, outcomes = module.Door.name_of, Outcomes([module])
    outcomes.start()
    answers = [name_of("", is_public=True), name_of("front", is_public=False), module.small(1, 2, 3)]
    door = module.Door()
    for door.width in range(2 * ENOUGH):
        answers.append(door.is_open)
    counts = {name.partition(": ")[2]: both for name, both in outcomes.stop().items()}
    assert answers[:6] == ["unnamed", None, [1, 2], False, False, True]
    assert counts == {
        "is_public": [1, 1],
        "given != 'secret'": [0, 1],
        "is_shown": [1, 1],
        "self.width > 1": [2, ENOUGH],
        "(count := len(numbers))": [0, 1],
        "count > 9": [1, 0],
        "number < 3": [1, 2],
    }


@pytest.mark.parametrize(
    ("text", "how", "answer"),
    [
        ("number < 3", "negated", [5]),
        ("number < 3", "always true", [1, 5]),
        ("number < 3", "always false", []),
        ("(count := len(numbers))", "always false", 2),
    ],
)
def test_a_mutant_changes_one_value_and_keeps_side_effects(module, text, how, answer):
    small = module.small
    Mutant(condition(module, text), how).plant()
    assert small(1, 5) == answer


def test_a_mutant_runs_only_where_it_changes_a_value_and_there_first_where_it_does_so_most(module):
    found = condition(module, "count > 9")
    counts = {1: [0, 9], 2: [1, 9], 3: [5, 9]}
    recordings = [
        {"seed": seed, "outcomes": {found.name: both}, "cpu_seconds": 1} for seed, both in counts.items()
    ]
    recordings.append({"seed": 4, "outcomes": {}, "cpu_seconds": 1})
    assert [run["seed"] for run in Mutant(found, "always true").promising(recordings)] == [3, 2]


def test_the_choice_survives_the_removal_of_other_conditions(module):
    chosen = choose(conditions_of(module), 2, seed=1)
    assert choose([mutant.condition for mutant in reversed(chosen)], 2, seed=1) == chosen
    assert choose(conditions_of(module), 2, seed=2) != chosen


def test_a_change_of_the_source_keeps_only_the_noticed_mutants(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    file = tmp_path / "results"
    for mutant, failure in (("", ""), ("unnoticed", ""), ("noticed", "VIOLATED")):
        run = SimpleNamespace(
            seed=7, explanation=failure, is_new_failure=bool(failure), violated=[], digest="", cpu_seconds=1
        )
        Results(file).add(run, mutant)

    def kept():
        return [mutant for mutant in ("", "unnoticed", "noticed") if 7 in Results(file).of(mutant)]

    assert kept() == ["", "unnoticed", "noticed"]
    (tmp_path / "edge").mkdir()
    (tmp_path / "edge" / "new.py").write_text("pass")
    assert kept() == ["noticed"]


@pytest.mark.simulation
def test_the_command_has_a_seed_notice_a_mutant_and_resumes(pytestconfig, tmp_path):
    options = "--only", "together: qos < 0", "--how", "always true", "--with", "subscription_options"
    line = [sys.executable, "-m", "tests.simulation.mutation", *options, "--seeds", "1"]
    for _ in range(2):
        ran = subprocess.run(
            [*line, "--results", tmp_path / "results"],
            cwd=pytestconfig.rootpath,
            capture_output=True,
            text=True,
        )
        assert ran.stdout.splitlines()[-1:] == ["Seeds have noticed 1 of 1 mutants."], ran.stdout + ran.stderr
        assert len((tmp_path / "results").read_text().splitlines()) == 2
