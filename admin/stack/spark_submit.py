"""Builds the local `spark-submit` command for the router and the sinks."""

import hashlib
import importlib.util
import os
import site
import sys
import sysconfig
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from admin.errors import AdminError
from admin.stack.class_sharing import use_archive
from admin.stack.jars import connector_jars, unwritable_cache
from admin.stack.java import find_java
from admin.stack.process import SAFE_IMPORTS
from sluicemq.configuration.cache_folder import home

ARCHIVE = "router"
"""The class archive of every job: one file, whose pages all JVMs of a stack share."""
ROUTER_JIT = (
    "-XX:+UnlockDiagnosticVMOptions",
    f"-XX:CompilerDirectivesFile={Path(__file__).with_name('router-jit.json')}",
)
"""Limits the C2 compiler to the code that runs per message. Optimizing Spark's planner too takes a third of a core for
minutes, which Kafka and the gateways on the same machine need. The plan's one generated loop is left out as well: C2
needs seconds for it, and again whenever a new kind of record takes another branch."""


def submit_command(
    package: str,
    scratch: Path,
    settings: Mapping[str, str],
    job: str = "job.py",
    further_jars: Sequence[Path] = (),
) -> list[str]:
    """Return the command that runs a job, up to the job's own options.

    Args:
        package: `routing` or `sinks`.
        scratch: Spark's scratch space.
        settings: What differs from spark-defaults.conf, `spark.master` among it.
        job: The job's file in the package.
        further_jars: What this JVM needs besides the connector.

    Raises:
        AdminError: PySpark, the job, or its settings are not installed.
    """
    embedded = {
        # The jars are on this machine already: nothing to resolve, which saves seconds of each start.
        "spark.jars.packages": "",
        # Not spark.jars, which would copy the local files.
        "spark.driver.extraClassPath": ":".join(map(str, [*connector_jars(), *further_jars])),
        "spark.local.dir": str(scratch),
        "spark.ui.enabled": "false",
        **settings,
    }
    spark = installed_spark_home()
    command = [str(spark / "bin" / "spark-submit"), "--properties-file", str(spark_defaults())]
    for name, value in embedded.items():
        command += ["--conf", f"{name}={value}"]
    return [*command, str(package_folder(package) / job)]


def submit_environment() -> dict[str, str]:
    """Return the variables that the command needs."""
    options = (os.environ.get("SPARK_SUBMIT_OPTS", ""), *use_archive(ARCHIVE, class_path()))
    return {**spark_environment(), "SPARK_SUBMIT_OPTS": " ".join(filter(None, options))}


def spark_class(name: str) -> list[str]:
    """Return the command that runs one of Spark's own programs, by its class."""
    return [str(installed_spark_home() / "bin" / "spark-class"), name]


def spark_environment(home: Path | None = None) -> dict[str, str]:
    """Return the variables for running Spark on this machine, by default the Spark that came with PySpark."""
    return {
        **SAFE_IMPORTS,
        "SPARK_HOME": str(home or installed_spark_home()),
        "JAVA_HOME": str(Path(find_java()).resolve().parent.parent),
        "PYSPARK_PYTHON": sys.executable,
        "PYSPARK_DRIVER_PYTHON": sys.executable,
        # Start even if the host name does not resolve, or resolves to an interface that is down.
        "SPARK_LOCAL_IP": "127.0.0.1",
    }


def class_path() -> list[Path]:
    """The jars that a job's JVM loads its classes from."""
    return [*connector_jars(), *sorted((installed_spark_home() / "jars").glob("*.jar"))]


def spark_defaults() -> Path:
    """Return the path of spark-defaults.conf: beside the packages in a clone, else where the wheel put it.

    Raises:
        AdminError: It is missing.
    """
    source = Path(__file__).parents[2]
    # Where pip puts data files: with --target, by default, and with --user.
    prefixes = (str(source), sysconfig.get_path("data"), site.getuserbase())
    directories = [source, *(Path(prefix, "share", "sluicemq") for prefix in prefixes)]
    for directory in directories:
        if (directory / "spark-defaults.conf").is_file():
            return directory / "spark-defaults.conf"
    raise AdminError(
        f"There is no spark-defaults.conf in {', '.join(map(str, directories))}: reinstall SluiceMQ."
    )


def require_spark() -> None:
    """Check that the `spark` extra is installed.

    Raises:
        AdminError: One of its packages is missing.
    """
    for name in ("pyspark", "pyarrow", "pandas"):
        package_folder(name)


def installed_spark_home() -> Path:
    """Return a SPARK_HOME for the installed PySpark.

    Raises:
        AdminError: The `spark` extra is missing, or the cache folder is not writable.
    """
    require_spark()
    return spark_home(package_folder("pyspark"))


def package_folder(name: str) -> Path:
    """Return where a package that Spark jobs need is installed, without importing it.

    Raises:
        AdminError: It is not installed.
    """
    spec = importlib.util.find_spec(name)
    if spec is None or spec.origin is None:
        raise AdminError(f"Spark jobs need {name}, which is not installed: install sluicemq[spark].")
    return Path(spec.origin).parent


def spark_home(pyspark: Path) -> Path:
    """A SPARK_HOME that imports PySpark from the installed package instead of a zip. It is made when it is missing.

    Spark puts the zips in SPARK_HOME/python/lib first on the path. Python caches no bytecode for zip imports, so each
    of a job's Python processes would recompile PySpark, at 1.5 s of CPU. This folder has symlinks instead of the zips.

    Args:
        pyspark: The installed package's folder.

    Raises:
        AdminError: The cache folder is not writable.
    """
    folder = home() / "spark" / hashlib.sha256(str(pyspark).encode()).hexdigest()[:12]
    library = folder / "python" / "lib"
    try:
        library.mkdir(parents=True, exist_ok=True)
        for name in ("bin", "jars"):
            _link(folder / name, pyspark / name)
        for archive in (pyspark / "python" / "lib").glob("*.zip"):
            _link(library / archive.name, pyspark.parent)
    except OSError as error:
        raise unwritable_cache(error) from error
    return folder


def _link(link: Path, target: Path) -> None:
    # The folder's name determines the targets, so an existing link is correct, even if another job just made it.
    with suppress(FileExistsError):
        link.symlink_to(target)
