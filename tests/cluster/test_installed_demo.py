"""The installed demo on the secured cluster, with only the documented ACLs, while a broker is killed."""

from contextlib import suppress

import psutil
import pytest

from sluicemq.kafka_io.clients import new_admin
from tests.packaging.installation import Installation

pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]

BROKER = 2


def visible_text(pid, folder):
    """Command lines and environments of a process tree, and the logs that it has written."""
    texts = [log.read_text() for log in folder.glob("*/logs/*.log")]
    assert texts
    for process in psutil.Process(pid).children(recursive=True):
        with suppress(psutil.NoSuchProcess):
            texts += [*process.cmdline(), *process.environ().values()]
    return "\n".join(texts)


def test_every_reading_is_delivered(secured_cluster, tmp_path):
    installed = Installation(tmp_path)
    installed.install_wheel("demo")
    connection = secured_cluster.restricted("sluicemq-demo")
    options = [
        f"--kafka={connection}",
        f"--kafka-config={connection.config_file}",
        "--messages=1000",
        "--rate=50",
    ]

    with installed.running("demo", *options, TMPDIR=str(tmp_path)) as demo:
        assert any("The roaming device goes offline" in line for line in demo.stdout)
        secured_cluster.kill(BROKER)
        try:
            assert secured_cluster.password not in visible_text(demo.pid, tmp_path)
            report = demo.stdout.read()
            assert demo.wait() == 0, report
        finally:
            secured_cluster.start(BROKER)
            secured_cluster.wait_in_sync()

    assert "9,500" in report
    topics = new_admin(secured_cluster.connection).list_topics(timeout=60).topics
    assert [topic for topic in topics if topic.startswith("sluicemq-demo")] == []
