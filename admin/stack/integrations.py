"""The worker for bridges and webhooks, and the Spark job for Kafka topics, as parts of the stack."""

import os
import shutil
import socket
import sys
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from admin.kafka_errors import admin_errors
from admin.stack.data_folder import DataFolder
from admin.stack.gateway import MqttAddress
from admin.stack.ports import LOOPBACK
from admin.stack.spark_submit import submit_environment
from admin.stack.stack_kafka import StackKafka
from admin.stack.supervisor import Part
from sluicemq.configuration.errors import ConfigurationError
from sluicemq.configuration.integrations.bridge import BrokerUrl
from sluicemq.configuration.integrations.file import read_integrations
from sluicemq.configuration.integrations.values import Secret, Table
from sluicemq.configuration.sections.listeners import ListenerSection
from sluicemq.contracts.state_record import IntegrationState, integration_key
from sluicemq.kafka_io.settings_log import SettingsLog
from sluicemq.kafka_io.writing import Writer

WORKER, KAFKA_JOB = "integrations", "kafka-integrations"
"""The parts' names."""
WORKER_ID = "up"
"""Fixed, like the stack's node ids, so that each run replaces the state records of the last."""
STARTED = "INTEGRATING"
"""Printed, followed by JSON, once each integration has made its first attempt."""
SECONDS_TO_START = 600.0
"""The Spark job takes about as long as the router."""
_PREFERRED = "SLUICEMQ_PREFERRED_CLIENTS"
_ANY_ADDRESS = ("", "0.0.0.0")  # noqa: S104  # nosec B104


class StackIntegrations:
    """A valid integrations file."""

    def __init__(self, file: Path) -> None:
        """Read it, and the secrets that it names; raises `ConfigurationError`."""
        self._file = file.absolute()
        self._tables = read_integrations(file)
        self.names = self._tables.names
        _check_references(self._tables)

    def parts(self, data: DataFolder, kafka: str, mqtt: Sequence[MqttAddress]) -> list[Part]:
        """Describe the processes that the file needs."""
        data.integrations.mkdir(exist_ok=True)
        of_worker = len(self._tables.bridge) + len(self._tables.webhook)
        shared = ["--kafka", kafka, "--worker-id", WORKER_ID]
        parts = [self._worker(mqtt, shared)] if of_worker and mqtt else []
        return parts + ([self._kafka_job(data, shared)] if len(self.names) > of_worker else [])

    def _worker(self, mqtt: Sequence[MqttAddress], shared: list[str]) -> Part:
        command = [sys.executable, "-m", "sluicemq", "integrate", str(self._file), "--no-kafka-job", *shared]
        if "url" not in self._tables.broker.model_fields_set:
            for address in mqtt:
                command += ["--broker", str(BrokerUrl(_own_host(address.host), address.port))]
        return Part(WORKER, command, (STARTED,), {"PYTHONUNBUFFERED": "1"})

    def _kafka_job(self, data: DataFolder, shared: list[str]) -> Part:
        scratch = data.integrations / "scratch"
        shutil.rmtree(scratch, ignore_errors=True)  # Spark never cleans up after a killed run.
        flags = ["--file", str(self._file), *shared, "--conf", f"spark.local.dir={scratch}"]
        return replace(
            kafka_job_part(data.integrations / "checkpoint", flags), environment=submit_environment()
        )


def preferring_worker(settings: Mapping[str, str], host: str) -> dict[str, str]:
    """The settings of gateways on this host, with the worker's addresses among their preferred clients."""
    given = settings.get(_PREFERRED) or ListenerSection.configured().get("preferred_clients") or []
    own = {str(found[4][0]) for found in socket.getaddrinfo(_own_host(host), None)}
    names = map(str, given if isinstance(given, list) else [given])
    return {**settings, _PREFERRED: ",".join([*names, *sorted({LOOPBACK, "::1", *own})])}


def _own_host(host: str) -> str:
    return LOOPBACK if host in _ANY_ADDRESS else host


def kafka_job_part(checkpoint: Path, flags: Sequence[str]) -> Part:
    """Describe the Spark job's process."""
    command = [
        sys.executable,
        "-m",
        "sluicemq",
        "submit",
        "integrations",
        "--checkpoint",
        str(checkpoint),
        *flags,
    ]
    return Part(KAFKA_JOB, command, (STARTED,), stop_timeout=20.0)


def _check_references(value: object) -> None:
    match value:
        case Secret():
            value.read()
        case Path() if not os.access(value, os.R_OK):
            raise ConfigurationError(f"Cannot read {value}: check the path and its permissions.")
        case Table() | dict():
            for inner in dict(value).values():
                _check_references(inner)


def forget_removed(kafka: StackKafka, kept: Collection[str]) -> None:
    """Delete the state records of the integrations that only an earlier run had; raises `AdminError`."""
    writer = Writer(kafka.connection)
    with admin_errors():
        for report in SettingsLog(kafka.connection, kafka.topics).read().reports():
            if (
                isinstance(report, IntegrationState)
                and report.worker == WORKER_ID
                and report.name not in kept
            ):
                writer.write(kafka.topics.states, integration_key(report.name, report.worker), None)
