"""The argument parser of the Spark jobs: flags, then the environment, then `--config`."""

import argparse
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

from sluicemq.configuration.errors import ConfigurationError
from sluicemq.configuration.sources import FILE_HELP
from sluicemq.telemetry.escaping import printable
lazy from sluicemq.configuration import startup  # Spark's Python workers must not load pydantic.


def parse_configured(
    parser: argparse.ArgumentParser,
    arguments: Sequence[str] | None,
    table: str = "",
    variables: Mapping[str, str] | None = None,
) -> argparse.Namespace:
    """Add `--config` to a job's parser and parse; exits with a usage error if the settings cannot be used.

    Args:
        parser: Has all other flags. One that is named like a shared setting defaults to that setting.
        arguments: The command line; None for this process's.
        table: The file's table for the remaining flags, if the job has one.
        variables: Flags that stand for another setting than their name says, with its variable.
    """
    words = list(sys.argv[1:] if arguments is None else arguments)
    flags = {action.dest: action.option_strings[-1] for action in parser._actions if action.nargs != 0}
    shared = {
        name: variable
        for name, variable in {**startup.SHARED_FLAGS, **(variables or {})}.items()
        if name in flags
    }
    own = flags.keys() - shared.keys() if table else set()
    repeatable = own & {
        action.dest for action in parser._actions if isinstance(action, argparse._AppendAction)
    }
    early = argparse.ArgumentParser(parser.prog, add_help=False)
    for each in (early, parser):
        each.add_argument("--config", type=Path, metavar="FILE", help=FILE_HELP)
    try:
        unknown = startup.load_configuration(early.parse_known_args(words)[0].config, {table: own})
        values = {name: startup.configured_text(variable) for name, variable in shared.items()}
        values |= {name: value for name in own - repeatable for value in startup.configured_flag(table, name)}
        lists = {name: startup.configured_flag(table, name, repeatable=True) for name in repeatable}
    except ConfigurationError as error:
        parser.exit(2, f"{parser.prog}: {printable(str(error))}\n")
    # As leading flags, so that argparse validates them and the real flags override them.
    leading = [f"{flags[name]}={value}" for name, value in values.items() if value is not None]
    leading += [f"{flags[name]}={value}" for name, listed in lists.items() for value in listed]
    given = argparse.Namespace()
    try:
        parser.parse_args([*leading, *words], given)
        for name, listed in lists.items():
            if listed and (overriding := getattr(given, name)[len(listed) :]):
                setattr(given, name, overriding)
        return given
    finally:  # A misspelt key may be why a required flag is missing.
        startup.warn_unknown(unknown, getattr(given, "log_format", None))
