"""`make simulate`: runs one seed, or searches."""

import argparse
import itertools
import json
import os
import sys
from collections import Counter
from contextlib import ExitStack, contextmanager
from dataclasses import asdict
from pathlib import Path

from tests.simulation import reach
from tests.simulation.known_faults import KNOWN_FAULTS
from tests.simulation.machine import system
from tests.simulation.planted import PLANTED
from tests.simulation.planted.fault import MOST_SEEDS
from tests.simulation.planted.search import Search
from tests.simulation.results import Results
from tests.simulation.rounds import run_in_rounds
from tests.simulation.seed import prepare, results_of
from tests.simulation.traits import seeds_with


def _parser():
    parser = argparse.ArgumentParser(
        "make simulate SIMULATE_ARGS=",
        description="Run the whole cluster in one process, under seeded faults.",
    )
    parser.add_argument("--seed", type=int, help="the seed to run, or a search's first; by default a new one")
    parser.add_argument("--minutes", type=float, help="search for so long, or until a seed fails")
    parser.add_argument("--count", type=int, help="search so many seeds, or until one fails")
    parser.add_argument(
        "--with",
        dest="needs",
        action="append",
        default=[],
        type=lambda names: set(names.split(",")),
        metavar="A[,B]",
        help="search only seeds with this feature or fault, or one of these; repeatable",
    )
    parser.add_argument("--keep-going", action="store_true", help="search on after a failure")
    parser.add_argument(
        "--jobs", type=int, default=os.cpu_count(), help="seeds at a time; by default one per core"
    )
    parser.add_argument(
        "--log", type=Path, metavar="FILE", help="write all events, logs and records of one seed"
    )
    parser.add_argument(
        "--plant", choices=PLANTED, metavar="FAULT", help="break the product in this way; see planted/"
    )
    parser.add_argument(
        "--find-planted",
        type=Path,
        metavar="FILE",
        help="find every planted fault, or that of --plant, in --count seeds each; resumes from this file",
    )
    parser.add_argument(
        "--unreached", type=Path, metavar="FILE", help="list the nodes' lines that no seed ran"
    )
    parser.add_argument(
        "--serve", action="store_true", help="answer each line 'SEED [FAULT]' with a line of JSON"
    )
    return parser


def main():
    """Returns the exit status."""
    parser = _parser()
    given = parser.parse_args()
    is_search = given.minutes is not None or given.count is not None
    if is_search and given.log:
        parser.error("--log is for one seed: leave out --minutes and --count")
    for name in ("minutes", "count", "jobs"):
        if (value := getattr(given, name)) is not None and value <= 0:
            parser.error(f"--{name} must be above 0")
    for file in filter(None, (given.log, given.unreached, given.find_planted)):
        if not file.parent.is_dir():
            parser.error(f"the folder of {file} does not exist: create it")
    if given.find_planted:
        if given.seed is not None or given.minutes or given.needs or given.log or given.unreached:
            parser.error("--find-planted chooses its own seeds: it takes only --plant, --count and --jobs")
        return _find_planted(given)
    if given.seed is None:
        given.seed = int(system.real_time())
    if given.needs and not is_search:
        parser.error("--with is for a search: add --minutes or --count")
    try:
        given.seed = next(seeds_with(given.needs, given.seed))
    except LookupError as error:
        parser.error(f"{error}: take the names from features.py, faults.py or traits.py")
    prepare()
    if given.serve:
        return _serve()
    with ExitStack() as stack:
        lines = stack.enter_context(reach.Lines(given.unreached)) if given.unreached else None
        around = _around(given.plant, lines)
        return _search(given, around) if is_search else _run_one(given, around)


def _say(text):
    sys.stdout.write(f"{text}\n")
    sys.stdout.flush()


def _around(planted, lines=None):
    @contextmanager
    def around(seed):
        with ExitStack() as stack:
            if planted:
                PLANTED[planted].plant()
            if lines:
                stack.enter_context(lines.measuring(seed))
            yield

    return around


def _run_one(given, around):
    [result] = results_of([given.seed], 1, log_file=given.log, around=around)
    _say(f"Seed {result.seed}\n{result.scenario}")
    if result.explanation:
        _say(_failure(result, given.plant))
    else:
        _say(
            f"PASSED {sum(result.checked.values()):,} cases in {result.simulated_seconds:.0f} simulated seconds"
        )
    _say(result.digest)
    return int(bool(result.explanation))


def _failure(result, planted):
    arguments = f"--seed {result.seed}" + (f" --plant {planted}" if planted else "")
    known = [f"Known fault {name}: {KNOWN_FAULTS[name].description}" for name in result.known_faults]
    return "\n".join(
        (result.explanation, *known, f'Repeat it with: make simulate SIMULATE_ARGS="{arguments}"')
    )


def _search(given, around):
    ends_at = system.real_seconds() + 60 * (given.minutes or float("inf"))
    failed, known, totals = [], {}, Counter()

    def goes_on(_seed):
        return system.real_seconds() < ends_at and (given.keep_going or not failed)

    seeds = itertools.islice(seeds_with(given.needs, given.seed), given.count)
    for result in results_of(itertools.takewhile(goes_on, seeds), given.jobs, around=around):
        totals.update(seeds=1, simulated=result.simulated_seconds, cpu=result.cpu_seconds)
        for name in result.known_faults:
            known.setdefault(name, []).append(result.seed)
        if result.is_new_failure:
            failed.append(result.seed)
            _say(f"Seed {result.seed}\n{result.scenario}\n{_failure(result, given.plant)}\n")
    for name, found in known.items():
        _say(f"Known fault {name}: {len(found)} seeds, such as {sorted(found)[:5]}")
    _say(
        f"{totals['seeds']} seeds from {given.seed} on, {totals['simulated'] / 3_600:.1f} simulated hours"
        f" in {totals['cpu']:.0f} CPU seconds: {f'FAILED {sorted(failed)}' if failed else 'no new failure'}"
    )
    return int(bool(failed))


def _find_planted(given):
    results = Results(given.find_planted)
    names = [given.plant] if given.plant else PLANTED
    searches = [Search(name, results, given.count or MOST_SEEDS) for name in names]
    prepare()
    run_in_rounds([search.attempts() for search in searches], results, given.jobs)
    for search in searches:
        _say(str(search))
    found = sum(search.found_by is not None for search in searches)
    _say(f"Seeds have found {found} of {len(searches)} planted faults.")
    return int(found < len(searches))


def _serve():
    for line in sys.stdin:
        seed, _, planted = line.strip().partition(" ")
        [result] = results_of([int(seed)], 1, around=_around(planted))
        _say(json.dumps(asdict(result) | {"failure": result.explanation and _failure(result, planted)}))
    return 0
