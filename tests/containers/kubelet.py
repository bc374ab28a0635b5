"""Stands in for a kubelet: runs a pod as the API server has it, and reports the status that a test chooses."""

import base64
import json
import re
import tempfile
from contextlib import ExitStack
from pathlib import Path

from tests.containers.control_plane import SERVICE_NAME
from tests.containers.network import HUB
from tests.containers.runtime import Container, Mount, Specification


class Kubelet(ExitStack):
    """Leaving its block kills its containers."""

    def __init__(self, cluster, images, network, folder):
        super().__init__()
        self._cluster, self._images, self._network, self._folder = cluster, images, network, folder
        network.add_names(HUB, SERVICE_NAME)

    def start(self, name, command=None):
        """Start a pod's container, by default with its own command."""
        pod = self._cluster.get("pod", name)
        [container] = pod["spec"]["containers"]
        image = self._images[container["image"]]
        _, pod["status"]["podIP"] = self._network.link(name)
        services = self._cluster.get("services")
        self._network.add_names(pod["status"]["podIP"], name, *_dns_names(pod, services))
        environment = self._environment(pod)
        command = command or container.get("command", image.config["Entrypoint"]) + container.get("args", [])
        command = [re.sub(r"\$\((\w+)\)", lambda found: environment[found[1]], word) for word in command]
        volumes = {volume["name"]: volume for volume in pod["spec"]["volumes"]}
        mounts = [
            self._mount(pod, mount["mountPath"], volumes[mount["name"]])
            for mount in container["volumeMounts"]
        ]
        read_only = container["securityContext"].get("readOnlyRootFilesystem", False)
        specification = Specification(name, image, command, environment, mounts, read_only)
        return self.enter_context(Container(specification, self._network, self._folder))

    def report_running(self, name, *, ready=True):
        self._report(name, phase="Running", conditions=[{"type": "Ready", "status": str(ready)}])

    def report_killed(self, name):
        [container] = self._cluster.get("pod", name)["spec"]["containers"]
        status = {"name": container["name"], "state": {"terminated": {"exitCode": 137}}}
        self._report(name, phase="Failed", containerStatuses=[status])

    def _report(self, name, **status):
        self._cluster.kubectl(
            "patch", "pod", name, "--subresource=status", "-p", json.dumps({"status": status})
        )

    def _environment(self, pod):
        [container] = pod["spec"]["containers"]
        values = {"KUBERNETES_SERVICE_HOST": HUB, "KUBERNETES_SERVICE_PORT": "443"}
        for source in container.get("envFrom", ()):
            values |= self._config_map(source["configMapRef"]["name"])
        for variable in container.get("env", ()):
            match variable.get("valueFrom"):
                case {"secretKeyRef": {"name": secret, "key": key}}:
                    value = self._secret(secret)[key]
                case {"fieldRef": {"fieldPath": path}}:
                    section, key = path.split(".")
                    value = pod[section][key]
                case _:
                    value = variable.get("value", "")
            values[variable["name"]] = value
        return values

    def _mount(self, pod, target, volume):
        match volume:
            case {"secret": {"secretName": name}}:
                files = self._secret(name)
            case {"configMap": {"name": name, "items": items}}:
                files = {item["path"]: self._config_map(name)[item["key"]] for item in items}
            case {"configMap": {"name": name}}:
                files = self._config_map(name)
            case {"projected": _}:
                files = self._config_map("kube-root-ca.crt") | {
                    "token": self._cluster.kubectl("create", "token", pod["spec"]["serviceAccountName"]),
                    "namespace": pod["metadata"]["namespace"],
                }
            case _:
                return Mount(target)
        folder = Path(tempfile.mkdtemp(prefix="volume-", dir=self._folder))
        folder.chmod(0o755)
        for name, text in files.items():
            (folder / name).write_text(text)
        return Mount(target, folder, "ro")

    def _config_map(self, name):
        return self._cluster.get("configmap", name).get("data", {})

    def _secret(self, name):
        data = self._cluster.get("secret", name)["data"]
        return {key: base64.b64decode(value).decode() for key, value in data.items()}


def _dns_names(pod, services):
    """The names of a pod that has just started."""
    is_ready = "readinessProbe" not in pod["spec"]["containers"][0]
    for service in services:
        is_published = is_ready or service["spec"].get("publishNotReadyAddresses")
        if is_published and service["spec"]["selector"].items() <= pod["metadata"]["labels"].items():
            domain = "{name}.{namespace}.svc".format_map(service["metadata"])
            yield domain
            if pod["spec"].get("subdomain") == service["metadata"]["name"]:
                yield f"{pod['spec']['hostname']}.{domain}"
