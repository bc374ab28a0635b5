"""A soak's samples, and their file: one JSON object a line, written as soon as it is taken."""

import json
from contextlib import suppress
from dataclasses import asdict, dataclass, field
from pathlib import Path

Usage = dict[str, dict[str, float]]
"""By process or folder, then by quantity. Sizes are in MiB."""


@dataclass
class Sample:
    """The state of the stack at one time. Counts are totals since the start."""

    seconds: float
    """Since the traffic began."""
    is_warm: bool
    usage: Usage = field(default_factory=dict)
    collected: Usage = field(default_factory=dict)
    """The JVMs after a forced full collection; only at the end of the warm-up and of the run."""
    router: dict[str, float] = field(default_factory=dict)
    """Some of its metrics."""
    streams: dict[str, dict[str, int]] = field(default_factory=dict)
    """Each stream's `Ledger.counts`."""
    changes: int = 0
    """The changes of subscriptions."""
    visits: int = 0
    client_failures: int = 0
    restarted: list[str] = field(default_factory=list)
    is_drained: bool = False
    """Whether the traffic has ended and had time to arrive, so that an undelivered message is lost."""
    error: str = ""
    """Why this sample is incomplete."""


def append_sample(file: Path, sample: Sample) -> None:
    """Add a sample to the file."""
    with file.open("a") as lines:
        lines.write(json.dumps(asdict(sample)) + "\n")


def read_samples(file: Path) -> list[Sample]:
    """The file's samples, without a line that is incomplete."""
    samples = []
    for line in file.read_text(errors="replace").splitlines():
        with suppress(ValueError, TypeError):
            samples.append(Sample(**json.loads(line)))
    return samples
