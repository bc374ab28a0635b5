"""The notebooks run from top to bottom, and contain no outputs or definitions."""

import ast
from pathlib import Path
from typing import Any

import jupytext
import pytest
from nbclient import NotebookClient

from admin.cli.notebooks import FOLDER, STACK_VARIABLE, kernel_variables
from admin.stack.embedded import Stack

NOTEBOOKS = sorted(FOLDER.glob("[0-9]*.py"))
ON_A_STACK = {"03_live_routes", "04_replay_and_what_if", "05_latency_and_throughput", "06_alerts"}
SHOWN = {
    "01_messages": "{unit, celsius}",
    "02_routing_step_by_step": "tbmq.msg.downlink.basic.gw2",
    "03_live_routes": "filter='notebook/city/+'",
    "04_replay_and_what_if": "|somebody",
    "05_latency_and_throughput": "'lost': 0",
    "06_alerts": "alerts/san-francisco",
}
"""Text that appears in a notebook's output only if it succeeded. Notebook 7 has its own test file."""
TIMEOUT = 240
"""Seconds for one cell on a busy machine."""

# Jupyter's own client uses what its libraries deprecate.
pytestmark = [
    pytest.mark.system,
    pytest.mark.timeout(600, func_only=True),
    pytest.mark.filterwarnings("default::DeprecationWarning"),
]


def by_name(path: Path) -> str:
    return path.stem


def execute(path: Path, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> list[Any]:
    """Run it as Jupyter would, and return the outputs of its cells."""
    # Jupyter's kernel finds the notebook's neighbours in its working directory; this one writes to another.
    monkeypatch.setenv("PYTHONPATH", str(FOLDER))
    # Keep the kernels' connection files out of the user's folders.
    monkeypatch.setenv("JUPYTER_RUNTIME_DIR", str(tmp_path / "runtime"))
    monkeypatch.setenv("IPYTHONDIR", str(tmp_path / "ipython"))
    notebook = jupytext.read(path)
    place = {"metadata": {"path": str(tmp_path)}}
    NotebookClient(notebook, timeout=TIMEOUT, kernel_name="python3", resources=place).execute()
    return [output for cell in notebook.cells for output in cell.get("outputs", [])]


@pytest.mark.long
@pytest.mark.parametrize("path", [p for p in NOTEBOOKS if p.stem in SHOWN.keys() - ON_A_STACK], ids=by_name)
def test_notebook_runs_standalone(path: Path, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.delenv(STACK_VARIABLE, raising=False)
    assert SHOWN[path.stem] in str(execute(path, monkeypatch, tmp_path)).replace("\\'", "'")


@pytest.mark.long
@pytest.mark.parametrize("path", [p for p in NOTEBOOKS if p.stem in ON_A_STACK], ids=by_name)
def test_notebook_runs_against_a_broker(
    stack: Stack, path: Path, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    for name, value in kernel_variables(stack).items():
        monkeypatch.setenv(name, value)
    monkeypatch.setenv("SLUICEMQ_NOTEBOOK_SECONDS", "4")
    assert SHOWN[path.stem] in str(execute(path, monkeypatch, tmp_path)).replace("\\'", "'")


@pytest.mark.parametrize("path", NOTEBOOKS, ids=by_name)
def test_notebook_defines_no_functions_or_classes(path: Path) -> None:
    code = "\n".join(cell.source for cell in jupytext.read(path).cells if cell.cell_type == "code")
    tree = compile(code, path.name, "exec", ast.PyCF_ONLY_AST | ast.PyCF_ALLOW_TOP_LEVEL_AWAIT)
    defining = (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef, ast.Lambda)
    assert not [node for node in ast.walk(tree) if isinstance(node, defining)]
