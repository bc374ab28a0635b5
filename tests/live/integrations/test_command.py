"""`sluicemq integrate` as a user runs it."""

import asyncio
import signal
import socket
import subprocess
import sys

import psutil
import pytest

from admin.stack.integrations import STARTED
from admin.stack.supervisor import Part, Supervisor
from sluicemq.contracts.kafka_topics import KafkaTopic
from sluicemq.kafka_io.clients import new_producer
from sluicemq.kafka_io.topics import create_topics
from tests.edge.integrations.systems import HttpEndpoint, url, written
from tests.live.peers import eventually

pytestmark = [pytest.mark.integration, pytest.mark.only_real("other programs")]

COMMAND = [sys.executable, "-m", "sluicemq", "integrate"]


def test_the_check_tries_every_address(stack, tmp_path):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        up, down = [url(address) for address in stack.mqtt], f"127.0.0.1:{closed.getsockname()[1]}"
        text = f"""broker.url = {up}
            bridge.b = {{ url = {[*up, f"mqtt://{down}"]}, topics = [{{ filter = "a" }}] }}
            webhook.w = {{ url = "http://{down}/hidden", filters = "a" }}"""
        done = subprocess.run([*COMMAND, written(tmp_path, text), "--check"], capture_output=True, text=True)
    assert f"FAILED b: cannot connect to mqtt://{down}" in done.stdout
    assert f"FAILED w: cannot connect to http://{down}: " in done.stdout
    assert (done.returncode, "2 of 4 connections failed" in done.stderr) == (1, True)


@pytest.mark.long
async def test_the_kafka_job_runs_as_a_child_and_ends_with_the_worker(stack, tmp_path, unique):
    name = unique("commands")
    create_topics(stack.kafka, [KafkaTopic(name, 1)], replication=1)
    with HttpEndpoint() as endpoint, Supervisor(tmp_path) as supervisor:
        text = f"""broker.url = "{url(stack.mqtt[0])}"
            from_kafka.{name} = {{ topic = "{name}", mqtt_topic = "{name}/{{key}}" }}
            webhook.{name}-hook = {{ url = "{endpoint.url}", filters = "{name}/+" }}"""
        command = [
            *COMMAND,
            str(written(tmp_path, text)),
            "--kafka",
            stack.kafka,
            "--listen-metrics=127.0.0.1:0",
        ]
        supervisor.start(Part("worker", command, (STARTED,), restart_delay=600))
        await asyncio.to_thread(supervisor.wait_for, "worker", STARTED, 200)
        producer = new_producer(stack.kafka)
        producer.produce(name, b"stop", b"pump")
        producer.flush()
        await eventually(endpoint.documents, "the record", 120)
        children = psutil.Process(supervisor.pid("worker")).children(recursive=True)
        [jvm] = (child for child in children if child.name() == "java")
        supervisor.signal("worker", signal.SIGKILL)
        await eventually(lambda: not jvm.is_running() or jvm.status() == psutil.STATUS_ZOMBIE, "the job ends")
    assert [(document["topic"], document["payload"]) for document in endpoint.documents()] == [
        (f"{name}/pump", "stop")
    ]
