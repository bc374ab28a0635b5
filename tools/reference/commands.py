"""The command-line reference."""

from collections import Counter
from collections.abc import Iterator, Sequence

from typer.main import get_command

from admin.cli.main import app
from admin.stack.submission import Job
from tools.reference.markdown import escape, table
from tools.reference.parsers import Command, job_command, subcommands

_HEADER = ("Option", "Default", "Description")
_COMMON_FROM = 6
"""An option that this many commands share is described once."""


def blocks() -> dict[str, str]:
    """The sections for the commands and for the Spark jobs."""
    return {
        "commands": "\n\n".join(_paragraphs(list(subcommands(get_command(app), "sluicemq")))),
        "jobs": "\n\n".join(_paragraphs([job_command(job) for job in Job])),
    }


def _paragraphs(commands: Sequence[Command]) -> Iterator[str]:
    uses = Counter(option for command in commands for option in command.options if "--" in option.usage)
    # Commands refer to a common option by its usage, so only its most frequent meaning can be common.
    by_usage = {option.usage: option for option, _ in reversed(uses.most_common())}
    common = sorted(option for option in by_usage.values() if uses[option] >= _COMMON_FROM)
    yield "Common options, where listed below:"
    yield table(_HEADER, common)
    for command in commands:
        yield f"### {command.name}"
        yield escape(command.description)
        if own := [option for option in command.options if option not in common]:
            yield table(_HEADER, own)
        if shared := [option.usage for option in common if option in command.options]:
            yield f"Common options: {', '.join(shared)}."
