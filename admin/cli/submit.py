"""`sluicemq submit`: run one of the Spark jobs, or print its spark-submit line."""

import os
from pathlib import Path
from typing import Annotated

import typer

from admin.cli.console import notify
from admin.cli.kafka_options import Devices
from admin.errors import AdminError, UsageError
from admin.stack.submission import Job, build_submission, has_remote_driver, job_help, spark_warning
lazy from admin.stack.spark_submit import require_spark
lazy from admin.stack.submit_arguments import split_arguments
lazy from sluicemq.configuration.startup import configured_flag, configured_text, load_configuration

CONTEXT_SETTINGS = {"allow_extra_args": True, "ignore_unknown_options": True}


def submit(
    context: typer.Context,
    job: Annotated[Job | None, typer.Argument(help="The job to run.", show_default=False)] = None,
    print_only: Annotated[
        bool, typer.Option("--print", help="Print the command instead of running it.")
    ] = False,
    show_help: Annotated[
        bool,
        typer.Option("--help", help="Show this message, or after a job's name that job's options."),
    ] = False,
    devices: Devices = None,
) -> None:
    """Run a Spark job with spark-submit, on this machine or on a cluster.

    `router` routes messages (a second one is a standby), `sink` fills the session store, `archive`, `messages` and
    `statistics` keep histories, `sinks` runs several sinks in one JVM, `replay` routes past messages again, and
    `integrations` connects MQTT to your own Kafka topics.

    After the job's name come its options (`--config`, `--kafka`, …) and those of spark-submit (`--master`,
    `--conf`, …), in any order:

    `sluicemq submit router --kafka-config client.properties --master spark://master:7077`
    """
    if job is None:
        if not show_help:
            raise UsageError(f"No job was named: choose one of {', '.join(Job)}.")
        typer.echo(context.get_help())
        return
    require_spark()
    if show_help:
        submission = job_help(job)
    else:
        words = _configured(job, context.args)
        submission = build_submission(job, words, _devices() if devices is None else devices)
        if warning := spark_warning():
            notify(f"Warning: {warning}")
    if print_only:
        typer.echo(submission.shell_line())
        return
    program = submission.command[0]
    try:
        # Replace this process, so that signals reach Spark and the exit status is the job's.
        os.execve(program, [*submission.command], {**os.environ, **submission.environment})  # noqa: S606 # nosec B606
    except OSError as error:
        raise AdminError(f"Cannot run {program} ({error.strerror}): check the Spark installation.") from error


def _configured(job: Job, words: list[str]) -> list[str]:
    """Check the settings before a JVM starts, and add those of the file that decide which jars the job needs."""
    given = split_arguments(words)
    if has_remote_driver(given):
        return words  # The file and the environment are those of the driver's machine.
    file = given.job_option("--config")
    load_configuration(Path(file) if file else None, {})  # The job logs the warnings.
    names = {Job.ARCHIVE: ("archive", "format"), Job.SINKS: ("archive", "archive_format")}.get(job, ())
    flags = {f"--{name.replace('_', '-')}": value for name in names for value in configured_flag(job, name)}
    return [*words, *(f"{flag}={value}" for flag, value in flags.items() if not given.job_option(flag))]


def _devices() -> int | None:
    """That of the job's `--config`, which is read after this command's own options."""
    given = configured_text("SLUICEMQ_DEVICES")
    if given is not None and not given.isdecimal():
        raise UsageError(f"devices is {given!r}: give a whole number.")
    return None if given is None else int(given)
