"""`--rotate` chooses the real-stack tests of one CI run, because all of them together take an hour.

The tests are divided into areas, and the areas into four turns. A run has the areas of its turn, and as many of those
that its change touches as fit into `MOST_MINUTES`. A test that belongs to no area always runs.

A change is what the last commit adds to its first parent, and the turn advances with each one. So a change of several
commits should land as one merge commit.
"""

import subprocess
from typing import NamedTuple

MOST_MINUTES = 30
"""Of CPU. The rest of CI takes about 50 on a slow machine, so its two cores should finish in under 45 minutes."""


class Area(NamedTuple):
    minutes: float
    """Of CPU on a slow machine, with that of its servers."""
    tests: tuple[str, ...]
    """Path prefixes. A test belongs to the area with the longest match."""
    sources: tuple[str, ...]
    """Path prefixes of the code that these tests are mainly about."""


LIVE = Area(
    15.5,
    ("tests/live/", "tests/notebooks/", "tests/docs/test_integrations.py"),
    ("edge/", "coordinator/", "notebooks/"),
)
COORDINATOR = Area(
    4,
    ("tests/coordinator/", "tests/sluicemq/kafka_io/"),
    ("coordinator/", "sluicemq/contracts/", "sluicemq/kafka_io/"),
)
EDGE = Area(3, ("tests/edge/",), ("edge/",))
SEVERAL_BROKERS = Area(16, ("tests/cluster/",), ("sluicemq/kafka_config/", "sluicemq/kafka_io/"))
SPARK_LIBRARY = Area(4, ("tests/sluicemq/spark/",), ("sluicemq/spark/", "sluicemq/columns/"))
PACKAGING = Area(3, ("tests/packaging/",), ("setup.cfg", "deploy/", "examples/", "tools/spark-wheel/"))
FAILURES = Area(5.5, ("tests/live/failures/",), ("coordinator/", "edge/gateway/", "sluicemq/kafka_io/"))
UPGRADE = Area(
    6.5,
    ("tests/upgrade/",),
    (
        "admin/backup/",
        "admin/upgrade/",
        "sluicemq/contracts/",
        "sluicemq/identity/migrations/",
        "sluicemq/stores/",
    ),
)
ROUTER_PLAN = Area(
    6.5,
    (
        "tests/routing/",
        "tests/sluicemq/columns/",
        "tests/sluicemq/replay/",
        "tests/sluicemq/router_steps/",
        "tests/sluicemq/routes/",
    ),
    ("routing/", "sluicemq/columns/", "sluicemq/replay/", "sluicemq/router_steps/", "sluicemq/routes/"),
)
ADMIN = Area(6.5, ("tests/admin/",), ("admin/",))
CHAOS = Area(6.5, ("tests/chaos/", "tests/storm/"), ("coordinator/", "edge/gateway/"))
ROUTER_JOB = Area(
    4.5,
    ("tests/routing/supervision/", "tests/routing/test_job.py"),
    ("routing/job.py", "routing/supervision/", "spark-defaults.conf"),
)
SINKS = Area(5.5, ("tests/sinks/",), ("sinks/",))
UNUSUAL_KAFKA = Area(
    5,
    ("tests/ageing/", "tests/compatibility/", "tests/sizes/", "tests/slow_kafka/"),
    ("sluicemq/kafka_config/", "sluicemq/kafka_io/"),
)
DATABASES = Area(
    2, ("tests/sluicemq/identity/", "tests/sluicemq/stores/"), ("sluicemq/identity/", "sluicemq/stores/")
)

TURNS = (
    (LIVE, COORDINATOR, EDGE, DATABASES),
    (SEVERAL_BROKERS, SPARK_LIBRARY, PACKAGING),
    (FAILURES, UPGRADE, ROUTER_JOB, ADMIN),
    (CHAOS, ROUTER_PLAN, SINKS, UNUSUAL_KAFKA),
)
AREAS = [area for turn in TURNS for area in turn]


def area_of(path):
    """The area of a test's file, or None."""
    matches = [(len(prefix), area) for area in AREAS for prefix in area.tests if path.startswith(prefix)]
    return max(matches)[1] if matches else None


def choose(change_number, changed_paths):
    """The areas of a run. Of those that are touched, the ones with the most changed files come first."""

    def touches(area):
        return sum(area_of(path) == area or path.startswith(area.sources) for path in changed_paths)

    chosen = list(TURNS[change_number % len(TURNS)])
    for area in sorted(filter(touches, AREAS), key=touches, reverse=True):
        minutes = sum(each.minutes for each in chosen) + area.minutes
        if area not in chosen and minutes <= MOST_MINUTES:
            chosen.append(area)
    return chosen


def left_out_in(checkout):
    """The areas that the run for this checkout's last change leaves out. A shallow clone has no turn, and runs all."""

    def git(*arguments):
        return subprocess.check_output(["git", *arguments], cwd=checkout, text=True).splitlines()  # noqa: S607

    if git("rev-parse", "--is-shallow-repository") == ["true"]:
        return []
    [change_number] = git("rev-list", "--first-parent", "--count", "HEAD")
    chosen = choose(int(change_number), git("diff", "--name-only", "HEAD^", "HEAD"))
    return [area for area in AREAS if area not in chosen]
