"""The process that Spark forks the sinks' Python workers from (spark.python.daemon.module).

It preloads the sinks' modules, so workers start immediately and share that memory.
No thread may run before the fork: these imports start none.
"""

import pyspark.worker
from pyspark.daemon import manager

import sinks.appending
import sinks.persisted.folding
import stores.log_positions

__all__ = ["pyspark", "sinks", "stores"]

if __name__ == "__main__":
    manager()
