"""Runs each seed in a fork of its own, so that none sees what another has left behind."""

import os
import pickle
import select
import signal
import traceback
from collections.abc import Callable
from contextlib import nullcontext
from dataclasses import dataclass, field
from typing import NamedTuple

import pyarrow as pa

from tests.simulation import report
from tests.simulation.installation import number_instances
from tests.simulation.known_faults import known_fault_of
from tests.simulation.machine import system
from tests.simulation.run import run_scenario
from tests.simulation.scenario import scenario_of

_CPU_SECONDS = 240
"""Many times what any seed needs. A thread that spins without waiting would otherwise never end."""


class Attempt(NamedTuple):
    seed: int
    around: Callable = nullcontext
    """Takes the seed, and returns the context in which it runs."""
    change: str = ""
    """The name of the mutant or the fault that this context plants."""


@dataclass
class Result:
    seed: int
    scenario: str
    digest: str = ""
    explanation: str = ""
    """Of the first violation, preferring one that no known fault explains. Empty if the seed has passed."""
    is_new_failure: bool = False
    known_faults: list[str] = field(default_factory=list)
    violated: list[str] = field(default_factory=list)
    """The guarantees of the violations that no known fault explains."""
    checked: dict[str, int] = field(default_factory=dict)
    simulated_seconds: float = 0.0
    cpu_seconds: float = 0.0


def prepare():
    """Do once what every seed would."""
    pa.array([0])  # It imports pandas.
    number_instances()


def results_of(seeds, jobs, *, log_file=None, around=nullcontext):
    """Run so many seeds at a time, each inside the context that `around` makes. Yields them as they end."""
    for _, result in run_attempts((Attempt(seed, around) for seed in seeds), jobs, log_file):
        yield result


def run_attempts(attempts, jobs, log_file=None):
    """Run so many at a time. Yields each with its result, as it ends."""
    running, attempts = {}, iter(attempts)
    while True:
        while len(running) < jobs and (attempt := next(attempts, None)) is not None:
            reading, writing = os.pipe()
            if (child := os.fork()) == 0:
                try:
                    _serve(writing, attempt, log_file)
                finally:  # It must never go on as a second parent.
                    system.real_exit(1)
            os.close(writing)
            running[reading] = child, attempt
        if not running:
            return
        for reading in select.select(list(running), [], [])[0]:
            with os.fdopen(reading, "rb") as pipe:
                answer = pipe.read()
            child, attempt = running.pop(reading)
            _, status = os.waitpid(child, 0)
            yield attempt, _result_in(answer, attempt.seed, os.waitstatus_to_exitcode(status))


def _result_in(answer, seed, exit_code):
    if exit_code == 0:
        return pickle.loads(answer)  # noqa: S301 - from our own fork
    explanation = f"The seed's process has exited with {exit_code}, perhaps for lack of memory"
    return Result(seed, str(scenario_of(seed)), explanation=explanation, is_new_failure=True)


def _serve(writing, attempt, log_file):
    scenario = scenario_of(attempt.seed)
    result = Result(attempt.seed, str(scenario))

    def finish():
        result.cpu_seconds = system.cpu_seconds()
        with os.fdopen(writing, "wb") as pipe:
            pickle.dump(result, pipe)
        system.real_exit(0)

    def fail(explanation):
        result.explanation, result.is_new_failure = explanation, True
        finish()

    def give_up(_signal, frame):
        stack = "".join(traceback.format_stack(frame))
        fail(f"The seed has used {_CPU_SECONDS} CPU seconds, and is at:\n{stack}")

    signal.signal(signal.SIGPROF, give_up)
    signal.setitimer(signal.ITIMER_PROF, _CPU_SECONDS)
    try:
        with attempt.around(attempt.seed):
            run = run_scenario(scenario)
        _summarize(scenario, run, result)
        if log_file is not None:
            log_file.write_text(report.everything(run), encoding="utf-8")
    except BaseException:
        fail(f"The simulation itself has failed:\n{traceback.format_exc()}")
    finish()


def _summarize(scenario, run, result):
    result.digest, result.checked, result.simulated_seconds = run.digest, run.checked, run.events[-1][0]
    faults = {
        violation: known_fault_of(scenario, run.seen_by(violation.tenant), violation)
        for violation in run.violations
    }
    new = [violation for violation, fault in faults.items() if fault is None]
    result.known_faults = list(dict.fromkeys(filter(None, faults.values())))
    result.is_new_failure = bool(new)
    result.violated = list(dict.fromkeys(violation.guarantee for violation in new))
    if run.violations:
        result.explanation = report.explain(run, (new or run.violations)[0])
