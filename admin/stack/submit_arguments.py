"""Separate spark-submit's options from a job's on one command line."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

import javaproperties

from admin.errors import UsageError
from sluicemq.formats.text_files import TextFileError, read_text

_SETTINGS = {
    "--master": "spark.master",
    "--deploy-mode": "spark.submit.deployMode",
    "--driver-class-path": "spark.driver.extraClassPath",
    "--jars": "spark.jars",
    "--packages": "spark.jars.packages",
    "--total-executor-cores": "spark.cores.max",
}
"""Options that are short for a setting which a submission reads or extends."""
_CONF = {"--conf", "-c"}
_FILES = {"--properties-file", "--extra-properties-file"}
_PASSED_ON = {
    "--archives",
    "--driver-cores",
    "--driver-java-options",
    "--driver-library-path",
    "--driver-memory",
    "--exclude-packages",
    "--executor-cores",
    "--executor-memory",
    "--files",
    "--keytab",
    "--name",
    "--num-executors",
    "--principal",
    "--proxy-user",
    "--py-files",
    "--queue",
    "--repositories",
}
_WITH_VALUE = {*_SETTINGS, *_CONF, *_FILES, *_PASSED_ON}
_SWITCHES = {"--load-spark-defaults", "--supervise", "--verbose", "-v"}


@dataclass
class SubmitArguments:
    """A command line, by who reads each part."""

    settings: dict[str, str] = field(default_factory=dict)
    """Spark settings given on the command line."""
    file_settings: dict[str, str] = field(default_factory=dict)
    """Spark settings in the user's properties files. They may hold secrets, so Spark reads the files itself."""
    spark_options: list[str] = field(default_factory=list)
    job_options: list[str] = field(default_factory=list)

    def setting(self, name: str) -> str | None:
        """Return the value that the user gave a Spark setting, if any."""
        return self.settings.get(name, self.file_settings.get(name))

    def job_option(self, name: str) -> str | None:
        """Return the value of a job option, written `--name value` or `--name=value`."""
        for word, following in zip(self.job_options, [*self.job_options[1:], None], strict=False):
            option, equals, value = word.partition("=")
            if option == name:
                return value if equals else following
        return None


def split_arguments(words: Sequence[str]) -> SubmitArguments:
    """Split a command line. Whatever is not an option of spark-submit belongs to the job.

    Raises:
        UsageError: An option of spark-submit has no valid value.
    """
    given = SubmitArguments()
    remaining = iter(words)
    for word in remaining:
        option, equals, value = word.partition("=")
        if option in _WITH_VALUE:
            if not equals:
                value = next(remaining, "--")
                if value.startswith("--") and option != "--driver-java-options":
                    raise UsageError(f"{option} has no value: write {option} VALUE.")
            _add_spark_option(given, option, value)
        elif word in _SWITCHES:
            given.spark_options.append(word)
        else:
            given.job_options.append(word)
    return given


def _add_spark_option(given: SubmitArguments, option: str, value: str) -> None:
    if option in _SETTINGS:
        given.settings[_SETTINGS[option]] = value
    elif option in _CONF:
        name, equals, setting = value.partition("=")
        if not equals:
            raise UsageError(f"{option} {name} has no value: write {option} {name}=VALUE.")
        given.settings[name] = setting
    elif option in _FILES:
        given.file_settings |= read_properties(Path(value))
        # A second --properties-file would replace the settings that the jobs depend on.
        given.spark_options += ["--extra-properties-file", value]
    else:
        given.spark_options += [option, value]


def read_properties(file: Path) -> dict[str, str]:
    """Return the settings in a Spark properties file; raises `UsageError`."""
    try:
        properties = javaproperties.loads(read_text(file, errors="replace"))  # as Spark decodes it
    except TextFileError as error:
        raise UsageError(f"{error}.") from error
    except ValueError as error:
        raise UsageError(f"Cannot read the properties file {file} ({error}): check its syntax.") from error
    return {name: value.strip() for name, value in properties.items()}
