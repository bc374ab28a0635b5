"""`make mutate`: records what seeds evaluate, and then tries each mutant on the most promising ones."""

import argparse
import itertools
import json
import os
import sys
import tempfile
from contextlib import contextmanager
from pathlib import Path

from tests.simulation.mutation.mutants import BREAKS, Mutant, choose, conditions_in, modules_on_path
from tests.simulation.mutation.outcomes import Outcomes
from tests.simulation.results import Results
from tests.simulation.rounds import run_in_rounds
from tests.simulation.seed import Attempt, prepare, results_of
from tests.simulation.traits import seeds_with


def _parser():
    parser = argparse.ArgumentParser(
        "make mutate MUTATE_ARGS=",
        description="Break conditions of the delivery path, and check that seeds notice.",
        formatter_class=argparse.ArgumentDefaultsHelpFormatter,
    )
    add = parser.add_argument
    add("--count", type=int, default=30, help="the conditions to break")
    add("--choice", type=int, default=1, metavar="SEED", help="another number chooses other conditions")
    add("--only", default="", metavar="TEXT", help="choose among the conditions whose names contain this")
    add("--how", choices=BREAKS, help="break them in this way, instead of a random one")
    add("--seeds", type=int, default=60, help="the seeds to record, unless the file has them")
    add("--first", type=int, default=0, metavar="SEED", help="the first of them")
    add(
        "--with",
        dest="needs",
        action="append",
        default=[],
        type=lambda names: set(names.split(",")),
        metavar="A[,B]",
        help="record only seeds with this feature or fault, or one of these; repeatable",
    )
    add("--tries", type=int, default=8, help="the most seeds for one mutant")
    add("--jobs", type=int, default=os.cpu_count(), help="seeds at a time")
    add("--results", type=Path, default=Path("build/mutants.jsonl"), metavar="FILE", help="the runs so far")
    add("--one-sided", action="store_true", help="list the conditions that were not both true and false")
    return parser


def main():
    """Returns the exit status: 1 if a mutant was not noticed, or a seed fails without one."""
    parser = _parser()
    given = parser.parse_args()
    for name, least in (("count", 0), ("seeds", 0), ("tries", 1), ("jobs", 1)):
        if getattr(given, name) < least:
            parser.error(f"--{name} must be at least {least}")
    try:
        seeds = list(itertools.islice(seeds_with(given.needs, given.first), given.seeds))
    except LookupError as error:
        parser.error(f"{error}: take the names from features.py, faults.py or traits.py")
    modules = modules_on_path()
    if not (conditions := conditions_in(modules, given.only)):
        parser.error(f"no condition's name contains {given.only!r}: list them with --one-sided")
    given.results.parent.mkdir(parents=True, exist_ok=True)
    results = Results(given.results)
    prepare()
    _record([seed for seed in seeds if seed not in results.of()], modules, results, given.jobs)
    failed = [run for run in results.of().values() if run["failure"]]
    for run in failed:
        _say(f"Seed {run['seed']} fails without a mutant, and is left out: {run['failure']}")
    recordings = [run for run in results.of().values() if not run["failure"]]
    _describe_reach(conditions, recordings, in_detail=given.one_sided)
    chosen = choose(conditions, given.count, given.choice)
    mutants = [Mutant(mutant.condition, given.how or mutant.how) for mutant in chosen]
    promising = {mutant: mutant.promising(recordings)[: given.tries] for mutant in mutants}
    run_in_rounds([_attempts(mutant, promising[mutant], results) for mutant in mutants], results, given.jobs)
    for mutant in mutants:
        _say(_describe(mutant, promising[mutant], results))
    noticed = sum(_noticing(mutant, results) is not None for mutant in mutants)
    _say(f"Seeds have noticed {noticed} of {len(mutants)} mutants.")
    return int(noticed < len(mutants) or bool(failed))


def _say(text):
    sys.stdout.write(f"{text}\n")
    sys.stdout.flush()


def _record(seeds, modules, results, jobs):
    if not seeds:
        return
    outcomes = Outcomes(modules)
    with tempfile.TemporaryDirectory() as folder:

        @contextmanager
        def recording(seed):
            outcomes.start()
            yield
            Path(folder, str(seed)).write_text(json.dumps(outcomes.stop()), "utf-8")

        for result in results_of(seeds, jobs, around=recording):
            file = Path(folder, str(result.seed))  # A seed that has crashed has none.
            results.add(result, outcomes=json.loads(file.read_text("utf-8")) if file.exists() else {})


def _describe_reach(conditions, recordings, in_detail):
    both = 0
    for condition in conditions:
        counts = [run["outcomes"].get(condition.name, (0, 0)) for run in recordings]
        missing = [value for value in (False, True) if not any(count[value] for count in counts)]
        both += not missing
        if in_detail and missing:
            never = "evaluated" if len(missing) == 2 else str(missing[0]).lower()
            _say(f"Never {never}: {condition.name} (line {condition.line})")
    _say(f"In {len(recordings)} seeds, {both:,} of {len(conditions):,} conditions were both true and false.")


def _attempts(mutant, promising, results):
    """On the seeds of these recordings, until one notices."""

    @contextmanager
    def planted(_seed):
        mutant.plant()
        yield

    for run in promising:
        if run["seed"] not in results.of(mutant.name) and not _noticing(mutant, results):
            yield Attempt(run["seed"], planted, mutant.name)


def _noticing(mutant, results):
    return next((run for run in results.of(mutant.name).values() if run["failure"]), None)


def _describe(mutant, promising, results):
    title = f"{mutant.name} (line {mutant.condition.line})"
    if run := _noticing(mutant, results):
        return f"noticed    {title}\n    Seed {run['seed']}: {run['failure']}"
    if not promising:
        return f"UNREACHED  {title}\n    It would change a value in none of the recorded seeds."
    digests = {run["seed"]: run["digest"] for run in promising}
    changed = [seed for seed in digests if results.of(mutant.name)[seed]["digest"] != digests[seed]]
    return (
        f"UNNOTICED  {title}\n    Seeds {list(digests)} pass. It changes the history of {changed or 'none'}."
    )
