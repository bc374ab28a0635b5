"""The commands, options, variables and ports that deployment files are checked against.

All are derived: commands from typer, job options from their parsers, gateway variables from pydantic,
and Spark's settings from its jars.
"""

import functools
import re
import shlex
import zipfile
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

import pyspark
import pytest
from typer.main import get_command

from admin.cli.main import app
from admin.stack.submit_arguments import split_arguments
from coordinator.config import CoordinatorConfig
from edge.gateway.settings.config import GatewayConfig
from routing import job as router
from sinks import job as sink
from sinks.archive import job as archive
from sinks.historical import job as statistics
from sinks.integrations import job as integrations
from sinks.messages import job as messages
from sluicemq.configuration.integrations.file import read_integrations
from sluicemq.identity import settings as identity_settings
from sluicemq.telemetry.addresses import ADMIN_ADDRESS
from sluicemq.telemetry.settings import FORMAT_VARIABLE, LEVEL_VARIABLE, LISTEN_VARIABLE

DEPLOY = Path(__file__).parents[3] / "deploy"
INTEGRATIONS_FILE = DEPLOY / "integrations" / "integrations.toml"

JOBS: dict[str, Callable[[Sequence[str]], Any]] = {
    "router": router.parse_arguments,
    "sink": sink.parse_arguments,
    "archive": archive.parse_arguments,
    "messages": messages.parse_arguments,
    "statistics": statistics.parse_arguments,
    "integrations": integrations.parse_arguments,
}
"""Each job's argument parser, by the name that install.sh gives the job."""
JOB_SERVICES = [name.replace("integrations", "kafka-integrations") for name in JOBS]
"""Their units and Compose services. The one called `integrations` is the worker."""
_JOB_VARIABLES = {
    "sink": {"SLUICEMQ_STORE"},
    "messages": {messages.URL_VARIABLE},
    "statistics": {statistics.URL_VARIABLE},
}
METRICS_PORT = 9464
"""The metrics port of a component with its own host or container; the product has no default."""
_TELEMETRY = {LISTEN_VARIABLE, FORMAT_VARIABLE, LEVEL_VARIABLE}
KAFKA_CONFIG = "SLUICEMQ_KAFKA_CONFIG"
_PREFIX = "/opt/sluicemq/"
_VARIABLE = re.compile(r"\$[({](\w+)[)}]")
"""A variable reference in a Kubernetes or systemd command."""


def check_command(
    command: Sequence[str], environment: Mapping[str, str], patch: pytest.MonkeyPatch
) -> Mapping[str, Any]:
    """Parse a command in its environment, check that every variable is known, and return the options."""
    with patch.context() as inside:
        for name, value in environment.items():
            inside.setenv(name, str(DEPLOY / "kafka.properties") if name == KAFKA_CONFIG else value)
        words = [_VARIABLE.sub(lambda found: environment[found[1]], word) for word in command]
        used = {name for word in command for name in _VARIABLE.findall(word)}
        assert words[0] in ("sluicemq", _PREFIX + "bin/sluicemq")
        if words[1] == "submit":
            name, options = _check_submit(words)
            known = {"SPARK_HOME", KAFKA_CONFIG} | _TELEMETRY | _JOB_VARIABLES.get(name, set())
        else:
            options, known = _check_sluicemq(words[1:])
    # One value for the whole cluster, which only some components read.
    known |= {"SLUICEMQ_DEVICES", "SLUICEMQ_RETENTION", "SLUICEMQ_FSYNC", "SLUICEMQ_TOPIC_CONFIG"}
    assert environment.keys() - used <= known, environment.keys() - used - known
    return options


def _check_sluicemq(words: Sequence[str]) -> tuple[Mapping[str, Any], set[str]]:
    command: Any = get_command(app)
    while hasattr(command, "commands"):
        command, words = command.commands[words[0]], words[1:]
    options = command.make_context(command.name, list(words)).params
    known = {variable for option in command.params if (variable := option.envvar)}
    if "kafka_config" in options:
        known.add(KAFKA_CONFIG)  # KafkaConnection.load reads it, not typer.
    if command.name == "gateway":
        assert not GatewayConfig(
            node=options["node"], kafka=options["kafka"], role=options["role"]
        ).ignored_settings
        identity_settings.load_settings()
        known |= gateway_variables()
    if command.name == "coordinator":
        config = CoordinatorConfig(node=options["node"], kafka=options["kafka"])
        known |= {setting.variable for setting in config.settings().values()}
    if command.name == "integrate":
        assert not options["kafka_job"], "the job has its own service"
        assert options["kafka"], "without it, the worker reports no state"
        password = read_integrations(INTEGRATIONS_FILE).broker.password
        assert password.read()
        known.add(password.env)
    return options, known


def _check_submit(words: Sequence[str]) -> tuple[str, Mapping[str, Any]]:
    job, given = words[2], split_arguments(words[3:])
    # What follows `.label` is a name of the user's choice.
    assert {re.sub(r"(?<=\.label)\..*", "", name) for name in given.settings} <= spark_settings()
    return job, vars(JOBS[job](given.job_options))


def cluster_mode_command() -> list[str]:
    """The documented command that submits a router to Kubernetes in cluster mode."""
    page = (DEPLOY.parent / "docs/containers.md").read_text().replace("\\\n", "")
    [line] = re.findall(r"^    sluicemq submit .*--deploy-mode cluster.*", page, re.MULTILINE)
    return shlex.split(line)


def gateway_variables() -> set[str]:
    """What gateways read from the environment."""
    sections = (GatewayConfig, *identity_settings.SETTINGS.values())
    return {setting.variable for section in sections for setting in section.settings().values()}


@functools.cache
def spark_settings() -> frozenset[str]:
    """The names of Spark's settings, extracted from its classes."""
    found: set[bytes] = set()
    for module in ("core", "kubernetes"):
        [jar] = Path(pyspark.__file__).parent.glob(f"jars/spark-{module}_*.jar")
        with zipfile.ZipFile(jar) as classes:
            for name in classes.namelist():
                if name.endswith(".class"):
                    found |= set(re.findall(rb"spark\.[A-Za-z][A-Za-z.]+[A-Za-z]", classes.read(name)))
    return frozenset(name.decode() for name in found)


def gateway_ports() -> dict[str, int]:
    """A gateway's default ports, by listener."""
    fields = GatewayConfig.model_fields
    return {
        "mqtt": fields["port"].default,
        "mqtts": fields["tls_port"].default,
        "mqtt-ws": fields["ws_port"].default,
        "mqtt-wss": fields["wss_port"].default,
    }


def admin_port() -> int:
    """The admin server's default port."""
    return int(ADMIN_ADDRESS.rpartition(":")[2])
