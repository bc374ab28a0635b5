"""The images, and a private network for each module."""

import os
import shutil
from contextlib import ExitStack

import pytest

from admin.stack import wheel
from admin.stack.jars import ensure_jars
from tests.containers.images import built_image
from tests.containers.network import private_network
from tests.docs.deployment.dockerfiles import IMAGES

_PROGRAMS = {
    "buildah": "Debian's buildah",
    "debootstrap": "Debian's debootstrap",
    "ip": "Debian's iproute2",
    "setpriv": "Debian's util-linux",
    "openssl": "Debian's openssl",
    "pg_ctlcluster": "Debian's postgresql",
    "etcd": "conda-forge's etcd",
    "kubectl": "conda-forge's kubernetes-client",
} | dict.fromkeys(
    ("kube-apiserver", "kube-controller-manager", "kube-scheduler"), "conda-forge's kubernetes-server"
)


@pytest.fixture(scope="session")
def images():
    """The three images, by the names that the deployment files use."""
    lacking = ["root"] if os.geteuid() else []
    lacking += [
        f"{name} on PATH ({package})" for name, package in _PROGRAMS.items() if not shutil.which(name)
    ]
    if lacking:
        pytest.fail(f"The container tests need {'; '.join(lacking)}.", pytrace=False)
    version = wheel.settings()["metadata"]["version"]
    with ExitStack() as exits:
        yield {f"sluicemq-{name}:{version}": exits.enter_context(built_image(name)) for name in IMAGES}


@pytest.fixture(scope="module")
def network(images, tmp_path_factory):  # noqa: ARG001
    """Nothing can be downloaded inside it, so the images and the jars come first."""
    ensure_jars()
    with private_network(tmp_path_factory.mktemp("network")) as network:
        yield network
