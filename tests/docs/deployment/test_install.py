"""deploy/install.sh, run offline in a new folder, installs what the images and units start."""

import os
import subprocess
import sys
from pathlib import Path

import pyspark
import pytest

from admin.stack.jars import delta_jars, ensure_jars
from admin.stack.submission import Job
from admin.stack.wheel import build_wheel
from tests.docs.deployment.product import DEPLOY

pytestmark = pytest.mark.long

SCRIPT = DEPLOY / "install.sh"


@pytest.fixture(scope="module")
def installed(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """An installation of this clone, with all extras that the images use."""
    place = tmp_path_factory.mktemp("install")
    fetched = place / "fetched"
    (fetched / "jars").mkdir(parents=True)
    for jars in (ensure_jars(), delta_jars()[0].parents[1]):  # as if they had been fetched
        (fetched / "jars" / jars.name).symlink_to(jars)
    (fetched / "jars/earlier/connector").mkdir(parents=True)
    (fetched / "jars/earlier/connector/spark-sql-kafka-0-10_2.13-4.0.0.jar").touch()
    environment = {
        "PATH": os.environ["PATH"],
        "PYTHON": sys.executable,
        "SLUICEMQ_HOME": str(fetched),
        # Offline: dependencies come from this interpreter, and Spark from a folder of links, because the
        # script adds jars to it.
        "PIP_NO_INDEX": "1",
        "PIP_NO_DEPS": "1",
        "PYTHONPATH": _lent_packages(place / "lent"),
    }
    wheel = build_wheel(place / "dist")
    command = ["/bin/sh", str(SCRIPT), str(place / "sluicemq"), str(wheel), "spark,admin,postgresql", "delta"]
    # Run in the clone, as the images do: its sources must not be mistaken for the installed package.
    done = subprocess.run(command, env=environment, cwd=DEPLOY.parent, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return place / "sluicemq"


def _lent_packages(place: Path) -> str:
    packages, spark = Path(pyspark.__file__).parents[1], place / "pyspark"
    (spark / "jars").mkdir(parents=True)
    for found in packages.iterdir():
        if found.name != "pyspark" and not found.name.startswith(("sluicemq", "__editable__")):
            (place / found.name).symlink_to(found)
    for found in (packages / "pyspark").iterdir():
        if found.name != "jars":
            (spark / found.name).symlink_to(found)
    for jar in (packages / "pyspark" / "jars").iterdir():
        (spark / "jars" / jar.name).symlink_to(jar)
    return str(place)


def run(installed: Path, *command: str) -> str:
    """The output of an installed program, run in an environment without this clone."""
    environment = {
        "PATH": os.environ["PATH"],
        "SPARK_HOME": str(installed / "spark"),
        "PYTHONPATH": str(installed.parent / "lent"),
    }
    done = subprocess.run(
        [str(installed / command[0]), *command[1:]],
        env=environment, cwd=installed.parent, capture_output=True, text=True,
    )  # fmt: skip
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def test_jobs_are_installed_under_stable_names(installed: Path) -> None:
    jobs = {path.stem: path.resolve() for path in (installed / "jobs").iterdir()}
    assert jobs.keys() == set(Job)
    for name, job in jobs.items():
        assert job.is_relative_to(installed), "our own, not the clone's"
        assert job.read_text() == Job(name).file.read_text(), name


def test_spark_home_includes_the_kafka_connector(installed: Path) -> None:
    assert os.access(installed / "spark/bin/spark-submit", os.X_OK)
    [connector] = (installed / "spark/jars").glob("spark-sql-kafka-*.jar")
    assert connector.name.endswith(f"-{pyspark.__version__}.jar"), "and no other from the download cache"
    assert list((installed / "spark/jars").glob("spark-core_*.jar"))


def test_delta_jars_are_installed_on_request(installed: Path) -> None:
    assert {path.name for path in delta_jars()} <= {
        path.name for path in (installed / "spark/jars").iterdir()
    }


def test_submit_uses_its_spark_home_and_needs_no_further_jars(installed):
    line = run(installed, "bin/sluicemq", "submit", "archive", "--format=delta", "--print")
    assert f"{installed}/spark/bin/spark-submit --properties-file {installed}/share/" in line
    assert "extraClassPath" not in line


def test_an_installed_job_finds_its_imports(installed: Path) -> None:
    assert "--router-id" in run(installed, "bin/python", str(installed / "jobs/router.py"), "--help")
