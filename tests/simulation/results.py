"""The file that lets a search resume. Each line is the JSON of one seed's run, with or without a planted change."""

import hashlib
import json
from pathlib import Path

IN_CI = 200
"""CI requires that the seeds below this pass."""
_SOURCES = ("admin", "coordinator", "edge", "sinks", "sluicemq", "tests/chaos", "tests/simulation")


class Results:
    """After a change of any source, seeds have other histories. Only that a mutant was noticed still counts then."""

    def __init__(self, file):
        self._file, self._source = file, _digest_of_sources()
        lines = file.read_text("utf-8").splitlines() if file.exists() else []
        self._runs = [run for run in map(json.loads, lines) if self._counts(run)]

    def _counts(self, run):
        return run["source"] == self._source or bool(run["mutant"] and run["failure"])

    def add(self, result, mutant="", outcomes=None):
        """`result` is a `seed.Result`, and `outcomes` are from `Outcomes.stop`."""
        run = {
            "source": self._source,
            "seed": result.seed,
            "mutant": mutant,
            "failure": result.explanation.partition("\n")[0] if result.is_new_failure else "",
            "violated": result.violated,
            "digest": result.digest,
            "cpu_seconds": result.cpu_seconds,
            "outcomes": outcomes,
        }
        self._runs.append(run)
        with self._file.open("a", encoding="utf-8") as lines:
            lines.write(f"{json.dumps(run)}\n")

    def of(self, mutant=""):
        """By seed, the runs with this mutant, or the recordings without any."""
        return {run["seed"]: run for run in self._runs if run["mutant"] == mutant}


def _digest_of_sources():
    digest = hashlib.sha256()
    for path in sorted(path for folder in _SOURCES for path in Path(folder).rglob("*.py")):
        digest.update(path.read_bytes())
    return digest.hexdigest()[:16]
