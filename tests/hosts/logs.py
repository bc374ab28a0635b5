"""What a unit's journal must not contain."""

import re
from itertools import pairwise

from tests.hosts.recipe import PASSWORD


def check_log(unit):
    """Check what it has logged since its last start."""
    log = unit.log("--output=short-unix")
    assert PASSWORD not in log, f"{unit} logs a password"
    assert not (found := re.findall(r"%\d\|\d+\.\d+\|.*", log)), f"librdkafka bypasses {unit}'s log: {found}"
    assert not (found := re.findall(r" INFO kafka\..*", log)), f"{unit} has kafka-python's lines: {found}"
    from_spark = set(re.findall(r"\d\d/\d\d/\d\d \S+ INFO (\w+):", log))
    assert from_spark <= {"SparkContext"}, f"{unit} has more INFO lines than Spark's versions: {from_spark}"
    warned_at = map(float, re.findall(r"^(\S+) .*prober.*the router has not answered", log, re.MULTILINE))
    assert all(later - earlier > 30 for earlier, later in pairwise(warned_at)), f"{unit} repeats a warning"
