"""Reads checkpoint folders: the commits of a running query, and the position that release 9f661f1 kept on disk."""

import json
import logging
from pathlib import Path

from routing.errors import CheckpointError
from routing.supervision.generations import Position, SourceOffsets
from sluicemq.formats.errors import RecordError

_log = logging.getLogger(__name__)


def committed_offsets(checkpoint: Path, topic: str) -> SourceOffsets:
    """The end offsets of a query's last committed batch; empty if there is none or it cannot be read."""
    commits = [int(path.name) for path in checkpoint.glob("commits/*") if path.name.isdecimal()]
    if not commits:
        return {}
    file = checkpoint / "offsets" / str(max(commits))
    try:
        offsets = json.loads(file.read_text().splitlines()[-1])[topic]
        return {int(partition): int(offset) for partition, offset in offsets.items()}
    except OSError, ValueError, LookupError, TypeError, AttributeError:
        _log.warning("%s has no readable offsets of %s; using the start of its generation", file, topic)
        return {}


def position_on_disk(folder: Path, topic: str) -> Position | None:
    """The position in a `--checkpoint` folder, if it has one. The folder stays unchanged, for a rollback.

    Raises:
        CheckpointError: Its `generation.json` cannot be read.
    """
    file = folder / "generation.json"
    try:
        generation = Position.decode(file.read_bytes()).generation
    except FileNotFoundError:
        return None
    except (OSError, RecordError) as error:
        raise CheckpointError(
            f"the checkpoint file {file} cannot be read ({error}): restore it from a backup, or omit --checkpoint "
            "to route the whole log again"
        ) from None
    committed = committed_offsets(folder / str(generation.number), topic)
    return Position(generation.advance(committed), _quarantine(folder / "quarantine.json"))


def _quarantine(file: Path) -> frozenset[str]:
    try:
        return frozenset(map(str, json.loads(file.read_bytes())))
    except OSError, ValueError, TypeError:
        return frozenset()  # it only saves one failed query
