"""Creates class data sharing archives (JEP 350), which speed up the start of Kafka and Spark.

Class loading and verification dominate their start-up; an archive saves a third of the CPU time. Each archive is
named after its Java installation and class path. A JVM starts normally if its archive is missing or incompatible.

`python -m admin.stack.class_archives` (part of `make venv`) creates them by running the broker and the router once on
an empty topic.

An AOT cache (JEP 483) needs the same training runs, takes twice the CPU to build, and starts Kafka no faster.
"""

import os
import subprocess
import sys
import tempfile
from contextlib import suppress
from pathlib import Path

from admin.errors import AdminError
from admin.stack.class_sharing import MAKING_VARIABLE, archive
from admin.stack.jars import broker_jars
from admin.stack.kafka import running_kafka
from admin.stack.router import train
from admin.stack.spark_submit import class_path


def main() -> int:
    """Create the missing archives. A failure is only a warning."""
    wanted = [
        ("kafka", archive("kafka", broker_jars())),
        ("router", archive("router", class_path())),
    ]
    missing = [part for part, path in wanted if not path.exists()]
    if not missing:
        return 0
    sys.stderr.write("Building class archives to speed up Kafka and Spark (once, about a minute)\n")
    try:
        for part in missing:
            os.environ[MAKING_VARIABLE] = part
            with (
                tempfile.TemporaryDirectory() as temporary,
                running_kafka(Path(temporary), 120.0) as (broker, _),
            ):
                if part == "router":
                    train(Path(temporary) / "router", broker.bootstrap)
    except (AdminError, OSError, subprocess.SubprocessError) as error:
        sys.stderr.write(f"Cannot build the class archives, so start-up will be slower: {error}\n")
        for _, path in wanted:
            with suppress(OSError):
                path.unlink(missing_ok=True)
    return 0


if __name__ == "__main__":
    sys.exit(main())
