"""A real Kubernetes control plane, with RBAC and Pod Security. Its nodes exist only as API objects."""

import json
import secrets
from contextlib import ExitStack

from tests.containers.network import HUB
from tests.containers.runtime import Process
from tests.hosts.commands import run

SERVICE_NAME = "kubernetes.default.svc"
_CONTROLLERS = (
    "deployment,replicaset,statefulset,job,disruption,serviceaccount,garbagecollector,root-ca-cert-publisher"
)


class ControlPlane(ExitStack):
    """etcd, the API server, the controllers and the scheduler. Start it in a private network: its ports are fixed."""

    def __init__(self, folder):
        super().__init__()
        self._folder = folder
        self._token = secrets.token_hex()
        self._kubeconfig = self._write_kubeconfig("admin", self._token)

    def start(self):
        (self._folder / "tokens.csv").write_text(f"{self._token},admin,admin,system:masters\n")
        request = (
            "req -x509 -newkey rsa:2048 -nodes -keyout tls.key -out tls.crt -subj /CN=kubernetes -addext"
        )
        run("openssl", *request.split(), f"subjectAltName=IP:{HUB},DNS:{SERVICE_NAME}", cwd=self._folder)
        self._serve("etcd")
        server = self._serve(
            "kube-apiserver",
            "--etcd-servers=http://127.0.0.1:2379",
            f"--advertise-address={HUB}",
            "--secure-port=443",
            "--feature-gates=WatchList=false",  # With it, watches fail on an etcd before 3.4.31.
            "--tls-cert-file=tls.crt",
            "--tls-private-key-file=tls.key",
            "--token-auth-file=tokens.csv",
            "--authorization-mode=RBAC",
            f"--service-account-issuer=https://{SERVICE_NAME}",
            "--service-account-key-file=tls.key",
            "--service-account-signing-key-file=tls.key",
            "--service-cluster-ip-range=10.96.0.0/24",
            "--disable-admission-plugins=TaintNodesByCondition",  # No kubelet would report a node ready.
        )
        server.wait_for("the API server is ready", lambda: self.kubectl("get", "--raw=/readyz"))
        client = f"--kubeconfig={self._kubeconfig}", "--leader-elect=false", "--secure-port=0"
        self._serve(
            "kube-controller-manager", *client, f"--controllers={_CONTROLLERS}", "--root-ca-file=tls.crt"
        )
        self._serve("kube-scheduler", *client)

    def add_node(self, name):
        node = {
            "apiVersion": "v1",
            "kind": "Node",
            "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name}},
            "status": {"capacity": {"cpu": "32", "memory": "64Gi", "pods": "110"}},
        }
        self.kubectl("create", "--filename=-", input=json.dumps(node))

    def kubectl(self, *words, **options):
        """Run kubectl as the cluster's administrator, in the product's namespace."""
        own = f"--kubeconfig={self._kubeconfig}", f"--cache-dir={self._folder}/cache", "--warnings-as-errors"
        return run("kubectl", *own, *words, **options)

    def get(self, *words):
        """An object, or a list of them."""
        found = json.loads(self.kubectl("get", "--output=json", *words))
        return found.get("items", found)

    def kubeconfig_of(self, account):
        """A file with which a client acts as a service account."""
        return self._write_kubeconfig(account, self.kubectl("create", "token", account))

    def _write_kubeconfig(self, user, token):
        cluster = {"server": f"https://{HUB}", "certificate-authority": f"{self._folder}/tls.crt"}
        config = {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "test", "cluster": cluster}],
            "users": [{"name": user, "user": {"token": token}}],
            "contexts": [
                {"name": "test", "context": {"cluster": "test", "user": user, "namespace": "sluicemq"}}
            ],
            "current-context": "test",
        }
        file = self._folder / f"{user}.kubeconfig"
        file.write_text(json.dumps(config))
        return file

    def _serve(self, program, *options):
        return self.enter_context(
            Process(self._folder / f"{program}.log", program, *options, cwd=self._folder)
        )
