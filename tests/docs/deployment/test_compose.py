"""deploy/compose/compose.yaml, parsed by Compose and checked against the product."""

import json
import re
from pathlib import Path
from typing import Any

import pytest

from sluicemq.contracts.kafka_topics import KafkaTopics
from tests.docs.deployment.compose import FILE, FOLDER, ROOT, SECRETS, compose, read_project
from tests.docs.deployment.dockerfiles import IMAGES, read_image
from tests.docs.deployment.product import (
    INTEGRATIONS_FILE,
    JOB_SERVICES,
    admin_port,
    check_command,
    gateway_ports,
    gateway_variables,
)

pytestmark = pytest.mark.system

EXAMPLE = FOLDER / "compose.env.example"
OURS = {
    "gw1": "gateway",
    "gw2": "gateway",
    "coordinator": "gateway",
    "topics": "gateway",
    "integrations": "gateway",
    "admin": "admin",
    "router2": "spark",
} | dict.fromkeys(JOB_SERVICES, "spark")


@pytest.fixture(scope="module")
def services() -> dict[str, Any]:
    return read_project()["services"]


@pytest.mark.parametrize(
    ("value", "expected"), [("", ROOT / "deploy/kafka.properties"), ("/etc/own", "/etc/own")]
)
def test_the_kafka_config_can_be_replaced(value, expected):
    done = compose("config", "--format", "json", KAFKA_CONFIG=value, **SECRETS)
    assert json.loads(done.stdout)["secrets"]["kafka.properties"]["file"] == str(expected)


def test_passwords_are_required() -> None:
    done = compose("config", "--quiet")
    assert done.returncode != 0
    assert all(name in done.stderr for name in SECRETS)


def test_the_example_lists_every_variable() -> None:
    named = {line.partition("=")[0] for line in EXAMPLE.read_text().splitlines() if line and line[0] != "#"}
    assert named == set(re.findall(r"(?<!\$)\$\{(\w+)", FILE.read_text()))
    assert f"/{(FOLDER / '.env').relative_to(ROOT)}" in (ROOT / ".gitignore").read_text().splitlines()


@pytest.mark.parametrize("name", OURS)
def test_commands_and_environment_are_valid(
    name: str, services: dict[str, Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    service, image = services[name], read_image(OURS[name])
    words = service.get("command") or image.command
    command = words if OURS[name] == "spark" else [*image.entrypoint, *words]
    own = {
        key: value
        for key, value in image.environment.items()
        if key in gateway_variables() and name[:2] == "gw"
    }
    check_command(command, own | service.get("environment", {}), monkeypatch)


@pytest.mark.parametrize("image", IMAGES)
def test_one_default_service_builds_each_image(services, image):
    [builder] = [services[name] for name in OURS if OURS[name] == image and "build" in services[name]]
    assert "profiles" not in builder
    assert Path(builder["build"]["context"]) == ROOT
    assert ROOT / builder["build"]["dockerfile"] == IMAGES[image]


def test_images_and_mounts_are_valid(services: dict[str, Any]) -> None:
    for name, image in OURS.items():
        service = services[name]
        assert service["image"] == f"sluicemq-{image}:0.6.0"
        # The non-root user can write only to folders that it owns in the image.
        made = {"spark": {"/checkpoint", "/archive"}}.get(image, set())
        for mount in service.get("volumes", []):
            assert mount["read_only"] if mount["type"] == "bind" else mount["target"] in made
        assert service["read_only"]
        assert service["cap_drop"] == ["ALL"]


def test_published_ports_match_listeners_and_bind_to_loopback(services: dict[str, Any]) -> None:
    for name, service in services.items():
        listened = {"gw": set(gateway_ports().values()), "ad": {admin_port()}}.get(name[:2], set())
        assert {port["target"] for port in service.get("ports", [])} <= listened
        assert all(port["host_ip"] == "127.0.0.1" for port in service.get("ports", []))
    published = [port["published"] for service in services.values() for port in service.get("ports", [])]
    assert len(set(published)) == len(published)


def test_services_share_server_addresses_and_passwords(services: dict[str, Any]) -> None:
    text = json.dumps([services[name] for name in OURS])
    for server, port in (("kafka", 9092), ("valkey", 6379), ("postgres", 5432)):
        assert f"{server}:{port}" in text
        assert services[server]["healthcheck"]["test"]
    assert services["kafka"]["environment"]["KAFKA_ADVERTISED_LISTENERS"] == "PLAINTEXT://kafka:9092"
    assert services["valkey"]["environment"]["REDISCLI_AUTH"] in services["valkey"]["command"]
    assert services["postgres"]["environment"]["POSTGRES_PASSWORD"] == SECRETS["POSTGRES_PASSWORD"]


def test_services_wait_for_topic_creation(services: dict[str, Any]) -> None:
    for name in OURS.keys() - {"topics"}:
        assert services[name]["depends_on"]["topics"]["condition"] == "service_completed_successfully"
    assert services["topics"]["depends_on"]["kafka"]["condition"] == "service_healthy"
    made = services["topics"]["command"]
    nodes = {made[at + 1] for at, word in enumerate(made) if word == "--node"}
    assert nodes == {services[name]["environment"]["TB_SERVICE_ID"] for name in ("gw1", "gw2")}
    assert all(KafkaTopics().of_node(node) for node in nodes)


@pytest.mark.parametrize("name", OURS)
def test_the_kafka_config_is_mounted(services, name):
    [secret] = services[name]["secrets"]
    assert services[name]["environment"]["SLUICEMQ_KAFKA_CONFIG"] == f"/run/secrets/{secret['source']}"


@pytest.mark.parametrize("name", ["integrations", "kafka-integrations"])
def test_the_integrations_file_is_mounted(services, name):
    [mount] = [volume for volume in services[name]["volumes"] if volume["type"] == "bind"]
    assert Path(mount["source"]) == INTEGRATIONS_FILE.parent
    assert f"{mount['target']}/{INTEGRATIONS_FILE.name}" in " ".join(services[name]["command"])


def test_edge_command_and_environment_are_valid(monkeypatch):
    site = {
        "NODE": "site1",
        "SECRETS": "/etc/sluicemq",
        "KAFKA_SERVERS": "k:1",
        "JWKS_URL": "https://localhost/k",
    }
    done = compose("config", "--format", "json", file=FOLDER / "compose.edge.yaml", **site)
    assert done.returncode == 0, done.stderr
    edge = json.loads(done.stdout)["services"]["edge"]
    assert check_command(["sluicemq", *edge["command"]], edge["environment"], monkeypatch)["role"] == "edge"
