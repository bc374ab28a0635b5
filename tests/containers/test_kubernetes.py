"""The manifests, and the pods that Spark creates, on a real control plane. There is no Kafka: the pods wait for it."""

import json
import os
import sys
from collections import Counter

import pytest
import yaml

from bench.certificates import write_certificates
from tests.containers.control_plane import ControlPlane
from tests.containers.kubelet import Kubelet
from tests.containers.network import HUB, is_listening
from tests.docs.deployment.product import DEPLOY, cluster_mode_command
from tests.hosts.commands import CommandError, run, wait_for

pytestmark = [pytest.mark.hosts, pytest.mark.timeout(600, func_only=True)]

MANIFESTS = DEPLOY / "kubernetes"
ROUTERS = ("router-0", "router-1")


@pytest.fixture(scope="module")
def cluster(network, tmp_path_factory):
    with ControlPlane(tmp_path_factory.mktemp("control-plane")) as cluster:
        cluster.start()
        cluster.add_node("node-a")
        cluster.add_node("node-b")
        cluster.kubectl("apply", "--kustomize", MANIFESTS)
        cluster.kubectl(
            "create", "secret", "generic", "integrations", f"--from-file={DEPLOY / 'integrations'}"
        )
        for optional in ("coordinators", "edge", "integrations", "kafka-integrations"):
            cluster.kubectl("apply", "-f", MANIFESTS / f"{optional}.yaml")
        network.add_names(HUB, "kafka")
        wait_for("the controllers", lambda: cluster.get("serviceaccount", "default"))
        yield cluster


@pytest.fixture
def kubelet(cluster, images, network, tmp_path):
    """Each test gets new routers, without executors."""
    wait_for("the routers' pods", lambda: cluster.get("pods", *ROUTERS))
    with Kubelet(cluster, images, network, tmp_path) as kubelet:
        yield kubelet
    cluster.kubectl("delete", "pods", "--selector=app=router", "--force", "--wait=false")


def new_executors(cluster, driver, count=2, known=()):
    """Wait until a driver has created so many more pods, and they have nodes. Returns their specs by name."""

    def scheduled():
        pods = {
            pod["metadata"]["name"]: pod["spec"]
            for pod in cluster.get("pods", "--selector=app=router,spark-role=executor")
            if pod["metadata"]["ownerReferences"][0]["name"] == driver.specification.name
            and pod["metadata"]["name"] not in known
            and "nodeName" in pod["spec"]
        }
        return len(pods) == count and pods

    return driver.wait_for(f"{count} new executor pods", scheduled)


def slots_of(executors):
    variables = (variable for spec in executors.values() for variable in spec["containers"][0]["env"])
    return [int(variable["value"]) for variable in variables if variable["name"] == "SPARK_EXECUTOR_CORES"]


def may_evict(cluster, name):
    eviction = json.dumps({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}})
    path = f"/api/v1/namespaces/sluicemq/pods/{name}/eviction?dryRun=All"
    try:
        cluster.kubectl("create", f"--raw={path}", "--filename=-", input=eviction)
    except CommandError as error:
        if "would violate" not in str(error):
            raise
        return False
    return True


def check_executor_becomes_ready(kubelet, executors):
    """It opens the probed port only after it has registered with its driver."""
    name, spec = min(executors.items())
    executor = kubelet.start(name)
    port = spec["containers"][0]["readinessProbe"]["tcpSocket"]["port"]
    executor.wait_for("the readiness probe passes", lambda: is_listening(executor.address, port))


def test_every_workload_gets_its_pods(cluster):
    wanted = {
        workload["spec"]["template"]["metadata"]["labels"]["app"]: workload["spec"].get("replicas", 1)
        for workload in cluster.get("deployments,statefulsets,jobs")
    }
    assert wanted.keys() > {"topics", "gateway", "router", "sink", "admin", "coordinator", "edge"}

    def admitted():
        found = Counter(pod["metadata"]["labels"]["app"] for pod in cluster.get("pods"))
        assert found == wanted, cluster.kubectl("events", "--types=Warning")
        return True

    wait_for("the pods", admitted)


def test_pod_security_and_rbac_are_enforced(cluster):
    with pytest.raises(CommandError, match='violates PodSecurity "restricted'):
        cluster.kubectl("run", "plain", "--image=sluicemq-spark")
    with pytest.raises(CommandError, match="Forbidden"):
        cluster.get("secrets", f"--kubeconfig={cluster.kubeconfig_of('router')}")


@pytest.mark.parametrize("app", ["topics", "gateway", "coordinator", "edge", "admin", "integrations"])
def test_a_read_only_pod_has_valid_settings_and_a_temporary_folder(cluster, kubelet, tmp_path, app):
    pem = write_certificates(tmp_path).broker
    cluster.kubectl("delete", "secret", "mqtt-certificate", "--ignore-not-found")
    cluster.kubectl("create", "secret", "tls", "mqtt-certificate", f"--cert={pem}", f"--key={pem}")
    pod, *_ = wait_for("the pod", lambda: cluster.get("pods", f"--selector=app={app}"))
    container = kubelet.start(pod["metadata"]["name"], ["sh", "-c", "mktemp && sluicemq config show"])
    assert container.wait() == 0, container.log
    assert "Unknown setting" not in container.log


def test_a_router_replaces_killed_executors_and_survives_its_own_kill(cluster, kubelet):
    driver = kubelet.start("router-0")
    first = new_executors(cluster, driver)
    assert slots_of(first) == [6, 6]

    kubelet.report_killed(min(first))
    second = new_executors(cluster, driver, 1, known=first)
    # Spark may request a replacement before it has examined the loss, so the next one counts too.
    kubelet.report_killed(max(first))
    second |= new_executors(cluster, driver, 1, known=first | second)
    assert slots_of(second) == [6, 6]

    driver.kill()
    driver = kubelet.start("router-0")
    third = new_executors(cluster, driver, known=first | second)
    assert slots_of(third) == [6, 6]
    # Each name conflict counts as a failed executor, and a few of those end the application.
    prefixes = [{name.rpartition("-")[0] for name in pods} for pods in (second, third)]
    assert prefixes[0].isdisjoint(prefixes[1])
    check_executor_becomes_ready(kubelet, third)


def test_a_drain_cannot_take_from_both_routers(cluster, kubelet):
    routers = []
    for name in ROUTERS:
        with kubelet.start(name) as driver:
            routers.append(new_executors(cluster, driver) | {name: cluster.get("pod", name)["spec"]})
    first, other = routers
    assert {spec["nodeName"] for spec in first.values()}.isdisjoint(
        spec["nodeName"] for spec in other.values()
    )

    for name in first | other:
        kubelet.report_running(name)
    wait_for("any one pod may be evicted", lambda: all(may_evict(cluster, name) for name in first | other))
    executor, *_ = first
    kubelet.report_running(executor, ready=False)
    wait_for("the other router is protected", lambda: not any(may_evict(cluster, name) for name in other))


@pytest.mark.usefixtures("kubelet")
def test_the_drivers_share_a_node_only_if_no_other_is_available(cluster):
    def node_of(name):
        return wait_for(f"a node for {name}", lambda: cluster.get("pod", name)["spec"].get("nodeName"))

    def replace(name):
        cluster.kubectl("delete", "pod", name, "--force", "--wait=false")
        return node_of(name)

    taken = node_of("router-0")
    [other] = {"node-a", "node-b"} - {taken}
    executor = yaml.safe_load((MANIFESTS / "executor-template.yaml").read_text())
    executor["metadata"]["generateName"] = "executor-"
    executor["metadata"]["labels"]["statefulset.kubernetes.io/pod-name"] = "router-0"
    executor["spec"]["nodeName"] = other
    executor["spec"]["containers"][0]["image"] = "sluicemq-spark"
    for _ in range(2):
        cluster.kubectl("create", "--filename=-", input=json.dumps(executor))
    assert replace("router-1") == other

    cluster.kubectl("taint", "node", other, "unavailable:NoSchedule")
    try:
        assert replace("router-1") == taken
    finally:
        cluster.kubectl("taint", "node", other, "unavailable-")


def test_the_documented_cluster_mode_gets_executors(cluster, kubelet):
    command = [word.replace("KUBERNETES:6443", f"{HUB}:443") for word in cluster_mode_command()]
    command.append("--conf=spark.kubernetes.submission.waitAppCompletion=false")
    environment = os.environ | {"KUBECONFIG": str(cluster.kubeconfig_of("router"))}
    run(sys.executable, "-m", *command, env=environment, cwd=DEPLOY.parent)
    driver = kubelet.start("router-east")
    executors = new_executors(cluster, driver)
    assert slots_of(executors) == [6, 6]
    check_executor_becomes_ready(kubelet, executors)
