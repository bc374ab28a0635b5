"""The process that Spark forks its Python workers from (spark.python.daemon.module).

It preloads the route table's readers, so workers share that memory and are ready as soon as they are forked. That
matters at the start of each batch, because Spark stops workers that were idle for a minute.

No thread may run before the fork: these imports start none.
"""

import pyspark.worker
from pyspark.daemon import manager

import sluicemq.routes.partition

__all__ = ["pyspark", "sluicemq"]

if __name__ == "__main__":
    manager()
