"""Reads a query's Spark checkpoint: its committed offsets, and which file is damaged when Spark does not say."""

from __future__ import annotations

import json
from pathlib import Path

from routing.errors import CheckpointError

_VERSION = "v1"
"""The first line of each file of a log."""
_NOTHING = "-"
"""What stands for a source that has given nothing yet."""
_LOGS = {"offsets": 2, "commits": 1}
"""By log, how many lines of JSON an entry has at least: what the batch was planned with, and each source's offsets."""


def committed_offsets(checkpoint: Path, topic: str) -> dict[int, int]:
    """The end offsets of the last committed batch, by partition; empty before the first commit.

    Raises:
        CheckpointError: They cannot be read, or are those of another topic.
    """
    if not (commits := _entries(checkpoint / "commits")):
        return {}
    file = checkpoint / "offsets" / str(commits[-1])
    try:
        offsets = json.loads(_text(file).splitlines()[-1])[topic]
        return {int(partition): int(offset) for partition, offset in offsets.items()}
    except (ValueError, LookupError, TypeError, AttributeError):
        raise damage_error(checkpoint, file, f"it has no offsets of {topic}") from None


def damage_error(checkpoint: Path, file: Path | str, cause: str) -> CheckpointError:
    """The error for an unusable file in a query's checkpoint."""
    return CheckpointError(
        f"the checkpoint file {file} is damaged or missing ({cause}): restore it from a backup, "
        f"or remove {checkpoint} to route again from the start of that generation"
    )


def damaged_file(checkpoint: Path) -> Path | None:
    """The first file that a restart needs and cannot use; None where they are as they should be.

    Args:
        checkpoint: A query's own folder. A query that has not got so far yet lacks some of it.
    """
    metadata = checkpoint / "metadata"
    if metadata.exists() and not _are_objects([_text(metadata)]):
        return metadata
    for name, lines in _LOGS.items():
        entries = _entries(checkpoint / name)
        if entries and not _is_entry(checkpoint / name / str(entries[-1]), lines):
            return checkpoint / name / str(entries[-1])
        # The newest batch may have to be made again, and it begins where the one before it ends.
        if name == "offsets" and entries and entries[-1] > 0:
            before = checkpoint / name / str(entries[-1] - 1)
            if not _is_entry(before, lines):
                return before
    return None


def _entries(log: Path) -> list[int]:
    return sorted(int(path.name) for path in log.glob("[0-9]*") if path.name.isdigit())


def _is_entry(file: Path, lines: int) -> bool:
    version, *entry = _text(file).split("\n")
    return version == _VERSION and len(entry) >= lines and _are_objects(entry)


def _are_objects(texts: list[str]) -> bool:
    try:
        return all(text == _NOTHING or isinstance(json.loads(text), dict) for text in texts)
    except ValueError:
        return False


def _text(file: Path) -> str:
    """What stands in a file; nothing where there is none."""
    try:
        return file.read_text()
    except (OSError, UnicodeDecodeError):
        return ""
