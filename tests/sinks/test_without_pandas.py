"""What the sinks' processes load."""

import subprocess
import sys

import pyarrow as pa
import pytest

from sluicemq.contracts.persisted_record import EventKind
from tests.sinks.persisted.rows import arrow, event, message

pytestmark = pytest.mark.integration

SCRIPT = """
import sys
import pyspark.daemon, runpy

def manager():
    import pyarrow as pa
    from sinks.persisted.folding import FoldTask, fold_partitions
    from sinks.persisted.store import StoreSettings

    preloaded = "sqlalchemy" in sys.modules
    rows = pa.ipc.open_stream(sys.stdin.buffer)
    [outcome] = fold_partitions(iter(rows), FoldTask(StoreSettings(sys.argv[1]), {}))
    print(preloaded, "pandas" in sys.modules, outcome.to_pylist()[0]["stored"])

pyspark.daemon.manager = manager
runpy.run_module("sinks.daemon", run_name="__main__")
"""


def test_a_worker_folds_without_pandas(tmp_path) -> None:
    *_, rows = arrow([message(0), message(1), message(2), event(3, EventKind.ACKED, 0)], 4)
    stream = pa.BufferOutputStream()
    with pa.ipc.new_stream(stream, rows.schema) as writer:
        writer.write(rows)
    command = [sys.executable, "-c", SCRIPT, f"sqlite:///{tmp_path}/store.db"]
    assert subprocess.check_output(command, input=stream.getvalue().to_pybytes()) == b"False False 2\n"
