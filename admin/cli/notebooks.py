"""`sluicemq notebooks`: Jupyter with its own stack, which the notebooks find through `SLUICEMQ_STACK`."""

import os
import signal
import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path
from typing import Annotated

import typer

from admin.cli.console import notify
from admin.cli.up import STOP_SIGNALS, StopRequested, request_stop, stack_json
from admin.errors import AdminError, UsageError
lazy from admin.stack.embedded import Stack, StackOptions, embedded_stack

FOLDER = Path(__file__).parents[2] / "notebooks"
STACK_VARIABLE = "SLUICEMQ_STACK"
"""Passes the stack's addresses to Jupyter and its kernels, as JSON."""
_PANDAS_ADVICE = "ignore:PySpark does not yet fully support pandas:FutureWarning"


def notebooks(
    data: Annotated[Path, typer.Option(help="The stack's data folder; created if missing.")] = Path(
        "data-notebooks"
    ),
    folder: Annotated[Path, typer.Option(help="Folder with the notebooks.")] = FOLDER,
    port: Annotated[int, typer.Option(min=0, max=65535, help="Jupyter's port; 0 picks a free one.")] = 8888,
    browser: Annotated[bool, typer.Option(help="Open a web browser.")] = True,
) -> None:
    """Run Jupyter with Kafka, the router and two gateways, until Jupyter exits.

    In Jupyter's file browser, open a notebook with *Open With → Notebook*.
    """
    if find_spec("jupyterlab") is None or find_spec("jupytext") is None:
        raise AdminError("Jupyter is not installed: pip install 'sluicemq[notebooks]'.")
    if not folder.is_dir():
        raise UsageError(
            f"There are no notebooks in {folder}: pass the `notebooks` folder of a clone as --folder."
        )
    command = [sys.executable, "-P", "-m", "jupyterlab", f"--port={port}", f"--notebook-dir={folder}"]
    command += [] if browser else ["--no-browser"]
    # Skip Jupyter's confirmation on Ctrl-C, which also stops the stack.
    command += ["--ServerApp.answer_yes=True", "--ServerApp.ip=127.0.0.1"]
    # Jupyter otherwise refuses to run as root, the usual user in containers.
    command += ["--allow-root"] if os.geteuid() == 0 else []
    for number in STOP_SIGNALS:
        signal.signal(number, request_stop)
    try:
        with (
            embedded_stack(StackOptions(data), notify) as stack,
            subprocess.Popen(command, env=os.environ | kernel_variables(stack)) as jupyter,
        ):
            try:
                jupyter.wait()
            finally:
                jupyter.terminate()
    except StopRequested:
        notify("Stopped.")


def kernel_variables(stack: Stack) -> dict[str, str]:
    """The environment variables for notebook kernels."""
    return {
        STACK_VARIABLE: stack_json(stack),
        # Spark's workers default to `python3` on PATH, which may lack our packages.
        "PYSPARK_PYTHON": sys.executable,
        # Spark advises pandas 2, which has no build for this Python. The user's own filters come last, and so win.
        "PYTHONWARNINGS": ",".join(filter(None, (_PANDAS_ADVICE, os.environ.get("PYTHONWARNINGS")))),
    }
