"""`make costs`: counts, and shows or records the result."""

import argparse
import json
import os
import sys
import traceback

from tests.simulation.costs import table
from tests.simulation.costs.operations import OPERATIONS, measure
from tests.simulation.machine.system import real_exit
from tests.simulation.seed import prepare


def _parser():
    parser = argparse.ArgumentParser("make costs COSTS_ARGS=", description="Count what each operation costs.")
    parser.add_argument("--only", default="", metavar="TEXT", help="the operations whose names contain this")
    parser.add_argument("--topics", action="store_true", help="list the records by Kafka topic")
    parser.add_argument("--seed", type=int, default=0, help="another order of events")
    parser.add_argument("--write", action="store_true", help=f"record the counts in {table.PAGE.name}")
    parser.add_argument("--json", action="store_true", help="print a line of JSON for each operation")
    return parser


def main():
    """Returns the exit status."""
    parser = _parser()
    given = parser.parse_args()
    operations = [name for name in OPERATIONS if given.only in name]
    if not operations:
        parser.error(f"no operation's name contains {given.only!r}: choose from {list(OPERATIONS)}")
    prepare()
    for operation in operations:
        if (child := os.fork()) == 0:
            _count_and_exit(operation, given)
        if os.waitpid(child, 0)[1]:
            return 1
    return 0


def _count_and_exit(operation, given):
    output = sys.stdout
    try:
        work, times = measure(operation, given.seed)
    except BaseException:
        traceback.print_exc()
        real_exit(1)
    totals = work.records.total(), work.kafka_requests, work.store_calls
    costs = table.Costs(*(total / times for total in totals))
    if given.write:
        table.write(operation, costs)
    if given.json:
        lines = [json.dumps({"operation": operation, **costs._asdict()})]
    else:
        counts = (f"{table.shown(count)} {name.replace('_', ' ')}" for name, count in costs._asdict().items())
        details = work.records.most_common() if given.topics else []
        lines = [f"{operation}: {', '.join(counts)}"]
        lines += [f"{count / times:9.2f}  {name}" for name, count in details]
    output.write("".join(f"{line}\n" for line in lines))
    output.flush()
    real_exit(0)
