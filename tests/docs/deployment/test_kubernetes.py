"""The manifests in deploy/kubernetes are valid for Kubernetes and for the product."""

import functools
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

import kubernetes_validate
import pytest
import yaml

from admin.stack.router import slots_for
from admin.stack.spark_submit import spark_defaults
from admin.stack.submit_arguments import read_properties, split_arguments
from routing.supervision.role import HAND_OVER_SECONDS
from sluicemq.configuration.integrations.bridge import BrokerUrl
from sluicemq.telemetry.settings import LISTEN_VARIABLE
from tests.docs.deployment.product import (
    DEPLOY,
    JOBS,
    METRICS_PORT,
    admin_port,
    check_command,
    cluster_mode_command,
    gateway_ports,
    spark_settings,
)

pytestmark = pytest.mark.system

FOLDER = DEPLOY / "kubernetes"
TEMPLATES = {"driver-template.yaml", "executor-template.yaml"}
KUSTOMIZATION = yaml.safe_load((FOLDER / "kustomization.yaml").read_text())
EXECUTOR = "spark-kubernetes-executor"
"""The container whose exit code Spark reads."""
CLUSTER_CHECKS = {
    "router",
    "store",
    "sessions",
    "shares",
    "delayed",
    "application_shares",
    "forwarding",
    "intake",
}
EXCLUDED = {"gateway": CLUSTER_CHECKS, "coordinator": CLUSTER_CHECKS, "edge": {"router", "link", "spool"}}
MANIFESTS = sorted(path for path in FOLDER.glob("*.yaml") if path.name != "kustomization.yaml")


@dataclass(frozen=True)
class Pod:
    """A pod template."""

    name: str
    spec: Any
    labels: Mapping[str, str]
    annotations: Mapping[str, str]

    @property
    def container(self) -> Any:
        [container] = self.spec["containers"]
        return container


@functools.cache
def resources() -> list[Any]:
    """All resources, including Spark's pod templates."""
    return [resource for path in MANIFESTS for resource in yaml.safe_load_all(path.read_text())]


def nameof(resource: Any) -> str:
    return f"{resource['kind']}-{resource['metadata'].get('name', 'template')}"


def of_kind(kind: str) -> list[Any]:
    return [resource for resource in resources() if resource["kind"] == kind]


def pods() -> Iterator[Pod]:
    for resource in resources():
        made = resource if resource["kind"] == "Pod" else resource.get("spec", {}).get("template")
        if made is not None:
            about = made["metadata"]
            yield Pod(nameof(resource), made["spec"], about.get("labels", {}), about.get("annotations", {}))


def pod(name: str) -> Pod:
    return next(found for found in pods() if found.name == name)


def spec_of(name):
    return next(resource["spec"] for resource in resources() if nameof(resource) == name)


def secret_named(name):
    return next(secret for secret in of_kind("Secret") if secret["metadata"]["name"] == name)


def environment_of(found: Pod) -> dict[str, str]:
    """The container's variables, including the values that Kubernetes injects."""
    values: dict[str, str] = {}
    for source in found.container.get("envFrom", []):
        [shared] = [
            config_map
            for config_map in of_kind("ConfigMap")
            if nameof(config_map) == f"ConfigMap-{source['configMapRef']['name']}"
        ]
        values |= shared["data"]
    for variable in found.container.get("env", []):
        origin = variable.get("valueFrom", {})
        if "secretKeyRef" in origin:
            secret = secret_named(origin["secretKeyRef"]["name"])
            values[variable["name"]] = secret["stringData"][origin["secretKeyRef"]["key"]]
        else:
            values[variable["name"]] = variable.get("value", "gw-0")
    return values


def started() -> list[Pod]:
    return [found for found in pods() if "command" in found.container]


def running() -> list[Pod]:
    """The long-running pods."""
    return [found for found in started() if not found.name.startswith("Job-")]


def submit_settings() -> dict[str, str]:
    return dict(re.findall(r"--conf=(\S+?)=(\S+)", "\n".join(pod("StatefulSet-router").container["command"])))


@pytest.mark.parametrize("resource", resources(), ids=nameof)
def test_manifests_match_the_kubernetes_schema(resource: Any) -> None:
    kubernetes_validate.validate(resource, kubernetes_validate.latest_version(), strict=True)


def test_kustomization_lists_all_required_manifests() -> None:
    listed = KUSTOMIZATION["resources"]
    optional = {
        "coordinators.yaml",
        "edge.yaml",
        "integrations.yaml",
        "kafka-integrations.yaml",
        "upgrade.yaml",
    }
    assert {*listed, *TEMPLATES, *optional} == {path.name for path in MANIFESTS}


@pytest.mark.parametrize("found", started(), ids=lambda found: found.name)
def test_commands_and_environment_are_valid(found: Pod, monkeypatch: pytest.MonkeyPatch) -> None:
    check_command(found.container["command"], environment_of(found), monkeypatch)


@pytest.mark.parametrize("found", started(), ids=lambda found: found.name)
def test_the_kafka_config_is_mounted(found):
    folder, _, file = environment_of(found)["SLUICEMQ_KAFKA_CONFIG"].rpartition("/")
    [mount] = [mount for mount in found.container["volumeMounts"] if mount["mountPath"] == folder]
    [volume] = [volume for volume in found.spec["volumes"] if volume["name"] == mount["name"]]
    assert file in secret_named(volume["secret"]["secretName"])["stringData"]


def test_every_component_has_a_workload() -> None:
    jobs = {word for found in started() for word in found.container["command"]}
    assert jobs >= JOBS.keys()
    assert {"StatefulSet-gw", "Deployment-admin", "Job-topics"} <= {found.name for found in started()}


@pytest.mark.parametrize("found", list(pods()), ids=lambda found: found.name)
def test_pods_meet_the_restricted_security_standard(found: Pod) -> None:
    """The namespace enforces the `restricted` Pod Security Standard."""
    assert found.spec["securityContext"]["runAsNonRoot"]
    assert found.spec["securityContext"]["seccompProfile"]["type"] == "RuntimeDefault"
    assert found.container["securityContext"]["allowPrivilegeEscalation"] is False
    assert found.container["securityContext"]["capabilities"] == {"drop": ["ALL"]}
    allowed = {"configMap", "emptyDir", "persistentVolumeClaim", "secret", "name"}
    assert all(volume.keys() <= allowed for volume in found.spec.get("volumes", []))
    if "automountServiceAccountToken" not in found.spec:
        assert found.labels["app"] == "router", "only a driver on Kubernetes needs to ask Kubernetes"


def test_mounted_volumes_exist() -> None:
    claims = {claim["metadata"]["name"] for claim in of_kind("PersistentVolumeClaim")}
    maps = {generator["name"] for generator in KUSTOMIZATION["configMapGenerator"]}
    for found in pods():
        volumes = {volume["name"]: volume for volume in found.spec.get("volumes", [])}
        claimed = spec_of(found.name).get("volumeClaimTemplates", [])
        made = {claim["metadata"]["name"] for claim in claimed}
        assert {mount["name"] for mount in found.container.get("volumeMounts", [])} == volumes.keys() | made
        for volume in volumes.values():
            if "persistentVolumeClaim" in volume:
                assert volume["persistentVolumeClaim"]["claimName"] in claims
            if "configMap" in volume:
                assert volume["configMap"]["name"] in maps
        if account := found.spec.get("serviceAccountName"):
            assert account in {account["metadata"]["name"] for account in of_kind("ServiceAccount")}


def test_container_ports_match_listeners() -> None:
    gateway, admin = pod("StatefulSet-gw"), pod("Deployment-admin")
    ports = {port["name"]: port["containerPort"] for port in gateway.container["ports"]}
    assert ports.pop("metrics") == METRICS_PORT
    assert ports.items() <= gateway_ports().items()
    environment = environment_of(gateway)
    opened = {"mqtt": True} | {
        name: environment.get(f"LISTENER_{variable}_ENABLED") == "true"
        for name, variable in (("mqtts", "SSL"), ("mqtt-ws", "WS"), ("mqtt-wss", "WSS"))
    }
    assert ports.keys() == {name for name, is_open in opened.items() if is_open}
    assert [port["containerPort"] for port in admin.container["ports"]] == [admin_port(), METRICS_PORT]
    assert environment_of(admin)["SLUICEMQ_ADMIN_LISTEN"].endswith(f":{admin_port()}")


@pytest.mark.parametrize("found", running(), ids=lambda found: found.name)
def test_probes_and_scrapes_use_the_metrics_port(found: Pod) -> None:
    assert environment_of(found)[LISTEN_VARIABLE] == f"0.0.0.0:{METRICS_PORT}"
    ports = {port["name"]: port["containerPort"] for port in found.container["ports"]}
    assert ports["metrics"] == METRICS_PORT
    for probe, path in (("livenessProbe", "/health/live"), ("readinessProbe", "/health/ready")):
        asked = found.container[probe]["httpGet"]
        assert asked["path"].partition("?")[0] == path
        assert asked["port"] in ports
        left_out = set(re.findall(r"exclude=(\w+)", asked["path"]))
        assert left_out == (EXCLUDED.get(found.labels["app"], set()) if probe[0] == "r" else set())
    assert found.annotations["prometheus.io/port"] == str(METRICS_PORT)


def test_selectors_match_pods() -> None:
    kinds = [found for found in pods() if found.labels]
    selectors = [
        (nameof(service), service["spec"]["selector"], service["spec"]["ports"])
        for service in of_kind("Service")
    ]
    selectors += [
        (nameof(policy), policy["spec"]["podSelector"].get("matchLabels", {}), rule.get("ports", []))
        for policy in of_kind("NetworkPolicy") for rule in policy["spec"].get("ingress", [])
    ]  # fmt: skip
    for name, selector, ports in selectors:
        chosen = [found for found in kinds if selector.items() <= found.labels.items()]
        assert chosen, name
        there = {port[key] for found in chosen for port in found.container.get("ports", []) for key in port}
        assert all(port.get("targetPort", port["port"]) in there for port in ports), name
    for budget in of_kind("PodDisruptionBudget"):
        assert any(
            budget["spec"]["selector"]["matchLabels"].items() <= found.labels.items() for found in kinds
        )


def test_the_driver_service_excludes_executors() -> None:
    service = spec_of("Service-router")
    [template] = [pod for pod in of_kind("Pod") if pod["spec"]["containers"][0]["name"] == EXECUTOR]
    assert not service["selector"].items() <= template["metadata"]["labels"].items()
    ports = {port["name"]: str(port["port"]) for port in service["ports"]}
    settings = submit_settings()
    assert settings["spark.driver.host"] == "$(POD_NAME).router.sluicemq.svc"
    assert settings["spark.kubernetes.executor.useDriverPodIP"] == "false"
    assert (settings["spark.driver.port"], settings["spark.blockManager.port"]) == (
        ports["driver"],
        ports["blocks"],
    )


def test_integration_workers_may_reach_the_gateways_and_kafka(monkeypatch):
    worker = pod("StatefulSet-integrations")
    options = check_command(worker.container["command"], environment_of(worker), monkeypatch)
    [gateways] = map(BrokerUrl.parse, options["broker"])
    assert gateways.port in [port["port"] for port in spec_of(f"Service-{gateways.host}")["ports"]]
    policy = spec_of("NetworkPolicy-integrations")
    assert policy["podSelector"]["matchLabels"] == worker.labels
    allowed = {port["port"] for rule in policy["egress"] for port in rule["ports"]}
    assert allowed >= {53, gateways.port, int(options["kafka"].rpartition(":")[2])}


def test_one_kafka_job_runs_with_a_durable_checkpoint(monkeypatch):
    job = pod("StatefulSet-kafka-integrations")
    spec = spec_of(job.name)
    options = check_command(job.container["command"], environment_of(job), monkeypatch)
    mounts = {mount["name"]: mount["mountPath"] for mount in job.container["volumeMounts"]}
    [claim] = spec["volumeClaimTemplates"]
    assert options["context"].checkpoint.is_relative_to(mounts[claim["metadata"]["name"]])
    assert options["file"].is_relative_to(mounts["integrations"])
    assert spec["replicas"] == 1


def test_a_router_has_time_to_hand_over():
    assert pod("StatefulSet-router").spec["terminationGracePeriodSeconds"] > HAND_OVER_SECONDS


def test_there_are_enough_task_slots() -> None:
    topics = pod("Job-topics").container["command"]
    slots = int(submit_settings()["spark.executor.instances"]) * int(
        submit_settings()["spark.executor.cores"]
    )
    assert slots >= slots_for(int(topics[topics.index("--partitions") + 1]))


def test_all_referenced_images_have_a_dockerfile() -> None:
    images = {found.container["image"] for found in pods() if "image" in found.container}
    built = {f"sluicemq-{path.stem}:0.6.0" for path in (DEPLOY / "images").glob("*.Dockerfile")}
    assert images == built
    assert submit_settings()["spark.kubernetes.container.image"] in built


@pytest.mark.parametrize("found", started(), ids=lambda found: found.name)
def test_temporary_files_can_be_written(found):
    """Mutual TLS to Kafka needs one, also in a command that an operator runs in the pod."""
    scratch = {volume["name"] for volume in found.spec["volumes"] if "emptyDir" in volume}
    writable = {mount["mountPath"] for mount in found.container["volumeMounts"] if mount["name"] in scratch}
    assert "/tmp" in writable or not found.container["securityContext"].get("readOnlyRootFilesystem")  # noqa: S108


@pytest.mark.parametrize("found", running(), ids=lambda found: found.name)
def test_a_start_may_take_five_minutes(found):
    probe = found.container["startupProbe"]
    assert probe["periodSeconds"] * probe["failureThreshold"] >= 300
    assert probe["httpGet"] in [
        found.container[other]["httpGet"] for other in ("livenessProbe", "readinessProbe")
    ]


def test_spark_does_not_shrink_executors_after_a_kill():
    name = "spark.kubernetes.allocation.recoveryMode.enabled"
    assert name in spark_settings()
    assert read_properties(spark_defaults())[name] == "false"


def test_a_restarted_driver_does_not_reuse_its_executors_names():
    assert "spark.kubernetes.executor.podNamePrefix" not in submit_settings()


def test_cluster_mode_names_both_templates():
    settings = split_arguments(cluster_mode_command()[3:]).settings
    for role in ("driver", "executor"):
        named = DEPLOY.parent / settings[f"spark.kubernetes.{role}.podTemplateFile"]
        assert named.samefile(FOLDER / f"{role}-template.yaml")


def test_executors_listen_where_they_are_probed():
    [executor] = [found.container for found in pods() if found.container["name"] == EXECUTOR]
    for settings in (submit_settings(), split_arguments(cluster_mode_command()[3:]).settings):
        assert int(settings["spark.blockManager.port"]) == executor["readinessProbe"]["tcpSocket"]["port"]


def test_the_budget_and_the_anti_affinity_cover_executors():
    budget = spec_of("PodDisruptionBudget-router")
    pods_per_router = 1 + int(submit_settings()["spark.executor.instances"])
    assert budget["minAvailable"] == spec_of("StatefulSet-router")["replicas"] * pods_per_router - 1
    for found in (found for found in pods() if found.labels["app"] == "router"):
        [rule] = found.spec["affinity"]["podAntiAffinity"]["preferredDuringSchedulingIgnoredDuringExecution"]
        assert rule["podAffinityTerm"]["labelSelector"] == budget["selector"]
        assert budget["selector"]["matchLabels"].items() <= found.labels.items()
