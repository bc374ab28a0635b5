"""Runs this folder's other tests on other versions of Spark, and through Spark Connect."""

from __future__ import annotations

import os
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from admin.stack.reaper import Reaper
from tests.library.platforms import CONNECT_VARIABLE, OLDEST, installed

pytestmark = [pytest.mark.system, pytest.mark.timeout(1_500)]


@pytest.mark.parametrize(
    ("version", "api"),
    [
        ("4.2", "connect"),
        pytest.param(OLDEST, "classic", marks=pytest.mark.long),
        pytest.param(OLDEST, "connect", marks=pytest.mark.long),
        pytest.param("4.0.5", "classic", marks=pytest.mark.long),
        pytest.param("4.1.4", "classic", marks=pytest.mark.long),
    ],
)
def test_the_library_works_on(version, api, pytestconfig):
    environment = os.environ | {CONNECT_VARIABLE: "1" if api == "connect" else ""}
    if version != "4.2":
        # Before 4.1, PySpark's stateful pandas functions fail with a recent pyarrow.
        folders = (installed(f"pyspark=={version}"), installed("pyarrow==20.0.0"))
        environment["PYTHONPATH"] = os.pathsep.join(map(str, folders))
    # Older versions of PySpark use what Python and pandas have since deprecated.
    options = ["-q", "--tb=short", "-p", "no:cacheprovider", "-W", "ignore", "--suite=integration"]
    # Through Connect the same SQL reaches the same parser, so the deepest schemas and the UDF are enough.
    selection = (
        ["-k", "not test_payloads.py or (any_depth and large) or inflated"] if api == "connect" else []
    )
    with (
        subprocess.Popen(
            [sys.executable, "-m", "pytest", *options, *selection, Path(__file__).parent],
            cwd=pytestconfig.rootpath,
            env=environment,
            process_group=0,
        ) as tests,
        closing(Reaper()) as reaper,
    ):
        reaper.watch(tests.pid)  # A timeout must also end the JVMs.
        assert tests.wait() == 0
