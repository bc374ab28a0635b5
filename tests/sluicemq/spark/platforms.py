"""Other Sparks, a Spark Connect server, and the Python and Java that they need."""

import os
import shutil
import socket
import subprocess
import sys
import time
from contextlib import contextmanager
from operator import attrgetter
from pathlib import Path

import pyspark
import pytest

from admin.stack.jars import SPARK_VERSION, connector_jars
from admin.stack.spark_submit import submit_environment

OLDEST = "3.5.7"
IS_OUR_SPARK = pyspark.__version__ == SPARK_VERSION
CONNECT_VARIABLE = "TEST_SPARK_CONNECT"
SETTINGS = {
    "spark.master": "local[2]",
    "spark.driver.bindAddress": "127.0.0.1",
    "spark.driver.extraJavaOptions": "-XX:+UseSerialGC",
    "spark.driver.host": "127.0.0.1",
    "spark.python.sql.dataFrameDebugging.enabled": "false",
    "spark.sql.codegen.cache.maxEntries": "1000",
    "spark.ui.enabled": "false",
    "spark.ui.showConsoleProgress": "false",
}


def oldest_python():
    """The oldest Python that the small wheel supports."""
    return shutil.which("python3.11", path=os.defpath) or pytest.skip("Python 3.11 is not installed")


def older_java():
    """The variables that select Java 17. Spark before 4.2 does not run on Java 25."""
    for java in Path("/usr/lib/jvm").glob("*-17-*/bin/java"):
        return {"JAVA_HOME": str(java.parent.parent)}
    return pytest.skip("Java 17 is not installed")


def java_for_this_spark():
    """The variables to add when the imported PySpark starts a JVM."""
    return {} if IS_OUR_SPARK else older_java()


def adapt_to_this_python():
    """The tests need this Python, and Spark 3.5's cloudpickle calls a private function of `pickle` that has changed."""
    if pyspark.__version__.startswith("3."):
        pyspark.cloudpickle.cloudpickle._getattribute = lambda owner, name: (attrgetter(name)(owner), None)


@contextmanager
def connect_server(folder):
    """Run the Connect server of the imported PySpark, and yield its URL."""
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    spark_home = Path(pyspark.__file__).parent
    settings = SETTINGS | {
        "spark.connect.grpc.binding.address": "127.0.0.1",
        "spark.connect.grpc.binding.port": port,
        "spark.local.dir": folder,
    }
    command = [
        spark_home / "bin" / "spark-submit",
        *(f"--conf={name}={value}" for name, value in settings.items()),
    ]
    if pyspark.__version__.startswith("3."):
        names = ("spark-connect", "spark-sql-kafka-0-10")
        command += [
            "--packages",
            ",".join(f"org.apache.spark:{name}_2.12:{pyspark.__version__}" for name in names),
        ]
    else:
        command += ["--driver-class-path", os.pathsep.join(map(str, connector_jars()))]
    command += ["--class", "org.apache.spark.sql.connect.service.SparkConnectServer", "spark-internal"]
    environment = os.environ | {
        "SPARK_HOME": str(spark_home),
        "PYSPARK_PYTHON": sys.executable,
        "SPARK_LOCAL_IP": "127.0.0.1",
    }
    environment |= java_for_this_spark()
    if IS_OUR_SPARK:
        environment |= submit_environment()  # with the class archive
    log = folder / "connect.log"
    with (
        log.open("w") as output,
        subprocess.Popen(command, env=environment, cwd=folder, stdout=output, stderr=output) as server,
    ):
        try:
            while not _listens(port):
                assert server.poll() is None, log.read_text()
                time.sleep(0.1)
            yield f"sc://127.0.0.1:{port}"
        finally:
            server.kill()


def _listens(port):
    with socket.socket() as client:
        return client.connect_ex(("127.0.0.1", port)) == 0
