"""Reads the commits of a running query from its checkpoint folder."""

import json
import logging
from pathlib import Path

from routing.supervision.generations import SourceOffsets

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
