"""A single broker with other settings, and with the plug-ins of this folder."""

import os
import shutil
import subprocess
from contextlib import contextmanager
from pathlib import Path

import pytest

from admin.stack.jars import broker_jars
from admin.stack.kafka import SECONDS_TO_START, STARTED, KafkaBroker
from admin.stack.ports import free_ports
from admin.stack.supervisor import Part, Supervisor


@contextmanager
def custom_kafka(folder, settings):
    """`settings` may use {port} and {controller_port}. Yields the address."""
    if not (javac := shutil.which("javac")):
        pytest.skip("javac is not installed")
    broker = KafkaBroker(folder / "kafka", *free_ports(2))
    command = list(broker.prepare().command)
    at = command.index("-cp") + 1
    sources = Path(__file__).parent.glob("*.java")
    subprocess.run(
        [javac, "-cp", os.pathsep.join(map(str, broker_jars())), "-d", folder, *sources], check=True
    )
    command[at] += os.pathsep + str(folder)
    with Path(command[-1]).open("a") as file:
        file.write(settings.format(port=broker.port, controller_port=broker.controller_port))
    with Supervisor(folder / "logs") as supervisor:
        supervisor.start(Part("kafka", command, (STARTED,), stop_timeout=0))
        supervisor.wait_for("kafka", STARTED, SECONDS_TO_START)
        yield broker.bootstrap
