"""Runs this folder's other tests on other versions of Spark, and through Spark Connect."""

import os
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from admin.stack.jars import SPARK_VERSION
from admin.stack.reaper import Reaper
from tests.packages import installed
from tests.sluicemq.spark.platforms import CONNECT_VARIABLE, OLDEST

pytestmark = [pytest.mark.system, pytest.mark.timeout(1_500)]

# Through Connect the same SQL reaches the same parser, so the deepest schemas and the UDF are enough.
THROUGH_CONNECT = "not test_payloads.py or (any_depth and large) or inflated"
# A batch and a stream in each direction, a UDF and a grouped function.
MAIN_PATHS = (
    "every_column_is_decoded or in_a_batch_and_a_stream or every_field_is_written or each_topic_in_order"
    " or inflated_up_to_the_limit or every_type_keeps_its_value"
)


def test_the_main_paths_work_through_connect(pytestconfig):
    run_tests(SPARK_VERSION, "connect", MAIN_PATHS, pytestconfig.rootpath)


@pytest.mark.long
@pytest.mark.parametrize(
    ("version", "api"),
    [
        (SPARK_VERSION, "connect"),
        (OLDEST, "classic"),
        (OLDEST, "connect"),
        ("4.0.5", "classic"),
        ("4.1.4", "classic"),
        ("4.2.1", "classic"),
    ],
)
def test_the_library_works_on(version, api, pytestconfig):
    run_tests(version, api, THROUGH_CONNECT if api == "connect" else "", pytestconfig.rootpath)


def run_tests(version, api, keywords, root):
    environment = os.environ | {CONNECT_VARIABLE: "1" if api == "connect" else ""}
    if version != SPARK_VERSION:
        environment["PYTHONPATH"] = str(installed(f"pyspark=={version}"))
    if version.startswith(("3.", "4.0.")):
        # Their stateful pandas functions need an old pyarrow, which has no build for this Python.
        keywords = f"({keywords or 'test'}) and not stream_knows_the_births"
    if version.startswith("3."):
        keywords += " and not starts_after_the_births"
    # Older versions of PySpark use what Python and pandas have since deprecated.
    options = ["-q", "--tb=short", "-p", "no:cacheprovider", "-W", "ignore"]
    selection = ["--suite=integration", "--suite=long", f"--ignore={__file__}", "-k", keywords]
    with (
        subprocess.Popen(
            [sys.executable, "-m", "pytest", *options, *selection, Path(__file__).parent],
            cwd=root,
            env=environment,
            process_group=0,
        ) as tests,
        closing(Reaper()) as reaper,
    ):
        reaper.watch(tests.pid)  # A timeout must also end the JVMs.
        assert tests.wait() == 0
