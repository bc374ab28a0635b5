"""The process that Spark forks the sinks' Python workers from (spark.python.daemon.module).

It preloads the session sink, so workers start immediately and share that memory. Spark stops a worker that was idle for
a minute, and the SQL libraries, which only some stores need, go with it.
No thread may run before the fork: these imports start none.
"""

import gc
import importlib
import os

from pyspark.daemon import manager

from sinks.without_pandas import hide_pandas

if __name__ == "__main__":
    hide_pandas()
    os.environ.setdefault("ARROW_DEFAULT_MEMORY_POOL", "system")  # Arrow's own allocator keeps what it frees
    for module in ("pyspark.worker", "sinks.persisted.folding", "sluicemq.stores.redis"):
        importlib.import_module(module)
    # A worker collects garbage after each task, which would visit, and so copy, every object loaded here.
    gc.freeze()
    gc.set_threshold(100_000)  # a decoded message is a dozen objects, and has no cycle
    manager()
