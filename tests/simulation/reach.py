"""Finds the lines of the coordinator and the gateway that no seed runs."""

import ast
import tempfile
from contextlib import contextmanager
from pathlib import Path

_FOLDERS = ("coordinator", "edge/gateway")


class Lines:
    """Each fork measures its own seed. The report is written when the block ends."""

    def __init__(self, report):
        from coverage import Coverage  # Only the dev extra has it.

        self._report, self._folder = report, tempfile.TemporaryDirectory()
        self._new = lambda name: Coverage(
            Path(self._folder.name) / name,
            include=[f"{folder}/*" for folder in _FOLDERS],
            concurrency="greenlet",
            config_file=False,
        )

    def __enter__(self):
        return self

    @contextmanager
    def measuring(self, seed):
        coverage = self._new(f"lines.{seed}")
        coverage.start()
        yield
        coverage.stop()
        coverage.save()

    def __exit__(self, *_exception):
        with self._folder:
            coverage = self._new("lines")
            coverage.combine([self._folder.name])
            files = sorted(path for folder in _FOLDERS for path in Path(folder).rglob("*.py"))
            self._report.write_text(_describe({path: _unreached(coverage, path) for path in files}), "utf-8")


def _unreached(coverage, path):
    """The number of statements in functions, and those that did not run, by function. Imports precede measuring."""
    _, statements, _, missing, _ = coverage.analysis2(str(path))
    owners = _functions_by_line(path)
    found = {}
    for line in filter(owners.__contains__, missing):
        found.setdefault(owners[line], []).append(line)
    return sum(line in owners for line in statements), found


def _functions_by_line(path):
    owners = {}
    for node in ast.walk(ast.parse(path.read_text("utf-8"))):
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
            owners |= dict.fromkeys(range(node.body[0].lineno, node.end_lineno + 1), node.name)
    return owners


def _describe(by_file):
    lines, total, missed = [], 0, 0
    for path, (statements, functions) in by_file.items():
        total, missed = total + statements, missed + sum(map(len, functions.values()))
        lines += [f"{path} {name}: {' '.join(map(str, numbers))}" for name, numbers in functions.items()]
    return "\n".join((f"Seeds ran {total - missed:,} of the {total:,} statements in functions.", *lines, ""))
