"""The Dockerfiles in deploy/images copy existing files and run valid commands."""

import re
import subprocess
import sysconfig
from pathlib import Path

import pytest

from admin.stack import wheel
from sluicemq.telemetry.settings import LISTEN_VARIABLE
from tests.docs.deployment.dockerfiles import IMAGES, Image, instructions, read_image
from tests.docs.deployment.product import (
    DEPLOY,
    METRICS_PORT,
    admin_port,
    check_command,
    gateway_ports,
    gateway_variables,
)

pytestmark = pytest.mark.system

ROOT = DEPLOY.parent
EXTRAS = {"gateway": {"postgresql"}, "admin": {"admin", "postgresql"}, "spark": {"spark", "postgresql"}}


@pytest.mark.parametrize("path", IMAGES.values(), ids=IMAGES)
def test_hadolint_passes(path: Path) -> None:
    hadolint = Path(sysconfig.get_path("scripts")) / "hadolint"
    done = subprocess.run([str(hadolint), "--no-color", str(path)], capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize("name", IMAGES)
def test_image_copies_the_wheel_sources(name: str) -> None:
    copied = {
        source.rstrip("/")
        for instruction, rest in instructions(IMAGES[name])
        if instruction == "COPY" and "--from" not in rest
        for source in rest.split()[:-1]
    }
    assert copied == {*wheel.packages(), *wheel.DESCRIPTION, "deploy/install.sh", "deploy/constraints.txt"}
    assert all((ROOT / source).exists() for source in copied)


@pytest.mark.parametrize("name", IMAGES)
def test_image_pins_versions_and_runs_as_non_root(name: str) -> None:
    arguments = [rest for instruction, rest in instructions(IMAGES[name]) if instruction == "ARG"]
    if name == "spark":
        arguments.remove("DELTA")  # selects the Delta Lake jars; not a version
    assert arguments
    assert all(re.fullmatch(r"\w+=[\w./]+:\d+\.\d+\.\d+[\w.-]*", argument) for argument in arguments)
    assert int(read_image(name).user) > 0


@pytest.mark.parametrize("name", IMAGES)
def test_image_installs_declared_extras(name: str) -> None:
    [run] = [rest for instruction, rest in instructions(IMAGES[name]) if "install.sh /opt" in rest]
    extras = set(run.removesuffix(' ${DELTA:+"${DELTA}"}').split()[-1].split(","))
    assert extras == EXTRAS[name]
    assert extras <= set(wheel.settings()["options.extras_require"])


def test_gateway_command_and_ports_are_valid(monkeypatch: pytest.MonkeyPatch) -> None:
    image = read_image("gateway")
    own = {name: value for name, value in image.environment.items() if name in gateway_variables()}
    assert own.keys() - {LISTEN_VARIABLE} == {
        f"LISTENER_{kind}_BIND_ADDRESS" for kind in ("TCP", "SSL", "WS", "WSS")
    }
    needed = own | {"TB_SERVICE_ID": "gw1", "TB_KAFKA_SERVERS": "kafka:9092"} | observed_at(image)
    check_command([*image.entrypoint, *image.command], needed, monkeypatch)
    assert set(image.ports) == {*gateway_ports().values(), METRICS_PORT}


@pytest.mark.parametrize("name", IMAGES)
def test_healthcheck_uses_the_metrics_port(name: str) -> None:
    image = read_image(name)
    [url] = re.findall(r"http://127\.0\.0\.1:(\d+)/health/ready", image.healthcheck[-1])
    assert image.environment[LISTEN_VARIABLE] == f"0.0.0.0:{url}"
    assert int(url) == METRICS_PORT
    assert METRICS_PORT in image.ports
    asked = re.findall(r"exclude=(\w+)", image.healthcheck[-1])
    assert set(asked) <= {"router", "store"}, "what a gateway can be without"


def observed_at(image: Image) -> dict[str, str]:
    return {LISTEN_VARIABLE: image.environment[LISTEN_VARIABLE]}


def test_admin_command_and_ports_are_valid(monkeypatch: pytest.MonkeyPatch) -> None:
    image = read_image("admin")
    own = {
        name: value for name, value in image.environment.items() if name not in ("PATH", "PYTHONUNBUFFERED")
    }
    needed = own | {"SLUICEMQ_DATABASE": "sqlite:////tmp/identity.db"}
    check_command([*image.entrypoint, *image.command], needed, monkeypatch)
    assert image.ports == [admin_port(), METRICS_PORT]
