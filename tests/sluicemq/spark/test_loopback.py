"""With a local master, `session` keeps Spark's driver off the network."""

import os
import subprocess
import sys

import pytest

from sluicemq.spark.sessions import _master
from tests.sluicemq.spark.platforms import java_for_this_spark

LISTENERS = """
import psutil
from sluicemq.spark import sessions
sessions.has_source = lambda *_: True  # needs no download
sessions.session(config={"spark.master": "local[1]", "spark.ui.port": "0"})
[jvm] = [child for child in psutil.Process().children(recursive=True) if child.name() == "java"]
print(*(socket.laddr.ip for socket in jvm.net_connections() if socket.status == "LISTEN"))
"""


@pytest.mark.parametrize(
    ("config", "arguments", "defaults", "master"),
    [
        ({}, "", "# spark.master yarn", "local"),
        ({}, "", "spark.master   yarn\n", "yarn"),
        ({}, "--master spark://host:7077 pyspark-shell", "spark.master local", "spark://host:7077"),
        ({}, "--properties-file other.conf pyspark-shell", "", ""),
        ({"spark.master": "local[2]"}, "--master yarn", "", "local[2]"),
    ],
)
def test_a_cluster_is_recognized_wherever_it_is_configured(
    monkeypatch, tmp_path, config, arguments, defaults, master
):
    (tmp_path / "spark-defaults.conf").write_text(defaults)
    monkeypatch.setenv("SPARK_CONF_DIR", str(tmp_path))
    monkeypatch.setenv("PYSPARK_SUBMIT_ARGS", arguments)
    monkeypatch.delenv("MASTER", raising=False)
    assert _master(config) == master


@pytest.mark.long
def test_every_listener_is_on_loopback():
    environment = {
        name: value for name, value in os.environ.items() if not name.startswith(("SPARK_", "PYSPARK_"))
    }
    environment |= java_for_this_spark()
    done = subprocess.run(
        [sys.executable, "-c", LISTENERS], env=environment, capture_output=True, text=True, check=True
    )
    addresses = done.stdout.split()
    assert len(addresses) >= 4  # Py4J, the driver, the block manager and the web UI
    assert {address.removeprefix("::ffff:") for address in addresses} == {"127.0.0.1"}
