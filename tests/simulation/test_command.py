"""`make simulate`: its digest, its exit status, and what it says about a failure."""

import re
import shlex
import subprocess
import sys

import pytest

pytestmark = pytest.mark.simulation

WITH_A_KILL = 41


@pytest.fixture
def command(pytestconfig):
    def run(*arguments):
        line = [sys.executable, "-m", "tests.simulation", *map(str, arguments)]
        return subprocess.run(line, cwd=pytestconfig.rootpath, capture_output=True, text=True)

    return run


def test_a_seed_has_the_same_history_in_every_interpreter(command, simulate, tmp_path):
    other, served = simulate(0), simulate(WITH_A_KILL)
    assert "kill_gateway" in served["scenario"]
    ran = command("--seed", WITH_A_KILL, "--log", tmp_path / "log")
    assert ran.stdout.splitlines()[-1] == served["digest"] != other["digest"]
    assert re.search(r"FAULT \w+ is killed", (tmp_path / "log").read_text())


def test_a_search_stops_at_a_failure_and_says_how_to_repeat_it(command):
    search = command("--seed", 9, "--minutes", 4, "--jobs", 1, "--plant", "no-deduplication")
    assert search.returncode == 1, search.stdout + search.stderr
    [violation] = re.findall(r"^VIOLATED: .+", search.stdout, re.MULTILINE)
    message = re.search(r"\S+#\d+", violation)[0]
    assert re.search(rf"^ +[\d.]+ s +publisher\S+ sent {message} ", search.stdout, re.MULTILINE)
    [arguments] = re.findall(r'make simulate SIMULATE_ARGS="(.+)"', search.stdout)
    again = command(*shlex.split(arguments))
    assert again.returncode == 1
    assert violation in again.stdout


def test_the_search_for_a_planted_fault_resumes(command, tmp_path):
    runs = []
    for _ in range(2):
        search = command("--find-planted", tmp_path / "results", "--plant", "publish-before-subscribe")
        assert search.stdout.splitlines()[-1:] == ["Seeds have found 1 of 1 planted faults."], search.stderr
        runs.append((tmp_path / "results").read_text())
    assert runs[0] == runs[1]


def test_a_search_without_a_failure_counts_its_seeds(command):
    search = command("--seed", 0, "--count", 2)
    assert search.returncode == 0, search.stdout + search.stderr
    assert re.fullmatch(r"2 seeds from 0 on, .*: no new failure", search.stdout.splitlines()[-1])


@pytest.mark.parametrize(
    ("arguments", "cause"),
    [
        (("--minutes", 1, "--log", "unused"), "--log is for one seed"),
        (("--plant", "nothing"), "invalid choice: 'nothing'"),
        (("--find-planted", "unused", "--seed", 1), "chooses its own seeds"),
        (("--minutes", 0), "--minutes must be above 0"),
        (("--count", 1, "--with", "wils"), "no seed has wils"),
    ],
)
def test_a_wrong_argument_is_named(command, arguments, cause):
    refused = command(*arguments)
    assert refused.returncode == 2
    assert cause in refused.stderr
