"""Downloads the jars of the Kafka broker and Spark's Kafka connector into a per-user cache.

PySpark's bundled Ivy resolves `ivy.xml`, and `ivy-delta.xml` for Delta Lake. `python -m admin.stack.jars [delta]`
fetches them in advance, as `make venv` does. `sluicemq.spark.session` finds the connector in the same cache. This
module never imports PySpark.
"""

import argparse
import hashlib
import importlib.util
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Mapping, Sequence
from functools import cache
from importlib.metadata import PackageNotFoundError, version
from pathlib import Path

lazy import filelock

from admin.durable_files import sync_folder
from admin.errors import AdminError, UsageError, exit_status_of
from admin.stack.java import find_java
from sluicemq.configuration.cache_folder import home
from sluicemq.kafka_config.connection import KafkaConnection
from sluicemq.kafka_config.security import AwsIamLogin

DESCRIPTION = Path(__file__).with_name("ivy.xml")
_DELTA_DESCRIPTION = Path(__file__).with_name("ivy-delta.xml")
_MSK_DESCRIPTION = Path(__file__).with_name("ivy-msk.xml")
KAFKA_VERSION, SPARK_VERSION = "4.2.2", "4.3.0"
"""As in `ivy.xml`."""
SPARK_SERIES = "4.3"
"""The router and the sinks run on any of its patch releases."""
KAFKA_VERSION_VARIABLE = "SLUICEMQ_KAFKA_VERSION"
ATTEMPTS = 3
"""Downloads are often interrupted. Ivy keeps completed files, so retries get through a flaky network."""


def kafka_version() -> str:
    """That of the embedded broker.

    Raises:
        UsageError: `SLUICEMQ_KAFKA_VERSION` is not a version.
    """
    chosen = os.environ.get(KAFKA_VERSION_VARIABLE) or KAFKA_VERSION
    if not re.fullmatch(r"[0-9]+\.[0-9]+\.[0-9]+", chosen):
        raise UsageError(f"{KAFKA_VERSION_VARIABLE} is {chosen!r}: give a version such as {KAFKA_VERSION}.")
    return chosen


def broker_jars() -> list[Path]:
    """Return the Kafka broker's class path, downloading it if needed."""
    if (chosen := kafka_version()) == KAFKA_VERSION:
        return sorted((ensure_jars() / "broker").glob("*.jar"))
    return sorted((_ensure(DESCRIPTION, ("broker",), {KAFKA_VERSION: chosen}) / "broker").glob("*.jar"))


def connector_jars(spark: str | None = None) -> list[Path]:
    """Return the jars for `spark.jars` of a Spark version, by default PySpark's; downloads them if needed."""
    if spark is None or spark == _connector_version():
        return sorted((ensure_jars() / "connector").glob("*.jar"))
    folder = _ensure(DESCRIPTION, ("connector",), {SPARK_VERSION: spark})
    return sorted((folder / "connector").glob("*.jar"))


def login_jars(kafka: KafkaConnection) -> list[Path]:
    """Return what Spark needs besides the connector to log in, downloading it if needed."""
    if not isinstance(kafka.login, AwsIamLogin):
        return []
    return jars_of(_MSK_DESCRIPTION, "msk")


def login_environment(kafka: KafkaConnection) -> dict[str, str]:
    """Return the variable that adds the `login_jars` to any Spark process on this machine."""
    jars = login_jars(kafka)
    return {"SPARK_DIST_CLASSPATH": os.pathsep.join(map(str, jars))} if jars else {}


def delta_jars() -> list[Path]:
    """Return the optional Delta Lake jars, downloading them if needed."""
    return jars_of(_DELTA_DESCRIPTION, "delta")


def jars_of(description: Path, conf: str) -> list[Path]:
    """Return the jars of one configuration in an Ivy file, downloading them if needed."""
    return sorted((_ensure(description, (conf,)) / conf).glob("*.jar"))


def ensure_jars() -> Path:
    """Return the folder with `broker/` and `connector/`, complete.

    Raises:
        AdminError: The download failed, or the cache folder cannot be written.
    """
    return _ensure(DESCRIPTION, ("broker", "connector"), {SPARK_VERSION: _connector_version()})


@cache
def _connector_version() -> str:
    """PySpark's version if the jobs run on its series, or else that of `ivy.xml`."""
    try:
        installed = version("pyspark")
    except PackageNotFoundError:
        return SPARK_VERSION
    return installed if installed.startswith(f"{SPARK_SERIES}.") else SPARK_VERSION


def _ensure(file: Path, confs: Sequence[str], revisions: Mapping[str, str] | None = None) -> Path:
    """Return the folder with the jars of these Ivy configurations; `revisions` replace those of the file.

    Its name is a hash of the Ivy file, so each version has its own. It is renamed into place only when complete, so an
    interrupted download is never used.
    """
    description = file.read_text()
    for old, new in (revisions or {}).items():
        description = description.replace(f'rev="{old}"', f'rev="{new}"')
    is_whole = description.count("<conf ") == len(confs)
    name = hashlib.sha256(description.encode()).hexdigest()[:12] + ("" if is_whole else f"-{confs[0]}")
    directory = home() / "jars" / name
    if directory.is_dir():
        return directory
    try:
        directory.parent.mkdir(parents=True, exist_ok=True)
        # A concurrent process waits here, then finds the download complete.
        with filelock.FileLock(directory.parent / "lock"):
            if not directory.is_dir():
                _fetch(description, confs, directory)
    except OSError as error:
        raise unwritable_cache(error) from error
    return directory


def unwritable_cache(error: OSError) -> AdminError:
    """Return the error to raise after a failed write to the cache folder."""
    return AdminError(
        f"Cannot write to the cache folder {home()} ({error.strerror}): set SLUICEMQ_HOME to another folder."
    )


def _fetch(description: str, confs: Sequence[str], directory: Path) -> None:
    what = f"the {' and '.join(confs)} jars"
    sys.stderr.write(f"Fetching {what} (once) into {directory.parent}\n")
    with tempfile.TemporaryDirectory(dir=directory.parent) as temporary:
        target = Path(temporary) / "new"
        file = Path(temporary) / "ivy.xml"
        file.write_text(description)
        command = [
            find_java(),
            "-jar",
            str(_ivy()),
            "-ivy",
            str(file),
            "-confs",
            *confs,
        ]
        command += [
            "-cache",
            str(home() / "ivy"),
            "-retrieve",
            f"{target}/[conf]/[artifact]-[revision].[ext]",
        ]
        for _ in range(ATTEMPTS):
            done = subprocess.run(command, capture_output=True, text=True)
            if done.returncode == 0 and all(any((target / conf).glob("*.jar")) for conf in confs):
                sync_folder(target)
                target.rename(directory)
                return
            shutil.rmtree(target, ignore_errors=True)
    (home() / "ivy.log").write_text(done.stdout + done.stderr)
    raise AdminError(
        f"{what.capitalize()} could not be downloaded in {ATTEMPTS} tries: check the network or proxy and"
        f" try again (details in {home() / 'ivy.log'})."
    )


def _ivy() -> Path:
    # find_spec does not import the package, which would take a second.
    spec = importlib.util.find_spec("pyspark")
    jars = sorted((Path(spec.origin).parent / "jars").glob("ivy-*.jar")) if spec and spec.origin else []
    if not jars:
        raise AdminError("PySpark is not installed: install sluicemq[embedded].")
    return jars[-1]


def main() -> int:
    """Download the missing jars and return the exit status."""
    return exit_status_of(_prefetch)


def _prefetch() -> None:
    parser = argparse.ArgumentParser(
        prog="python -m admin.stack.jars", description="Download the missing jars."
    )
    parser.add_argument("extra", nargs="?", choices=["delta"], help="also those of Delta Lake")
    parser.add_argument("--copy-to", type=Path, metavar="FOLDER", help="copy Spark's jars there")
    arguments = parser.parse_args()
    broker_jars()
    for_spark = connector_jars() + (delta_jars() if arguments.extra else [])
    if arguments.copy_to:
        for jar in for_spark:
            shutil.copy(jar, arguments.copy_to / jar.name)


if __name__ == "__main__":
    sys.exit(main())
