"""Builds the shipped Dockerfiles with buildah, on local stand-ins for their base images.

The images are in a store of their own, in the cache folder, and are rebuilt when their sources change.
"""

import hashlib
import json
import shutil
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from admin.stack import wheel
from sluicemq.configuration.cache_folder import home
from tests.docs.deployment.dockerfiles import IMAGES
from tests.docs.deployment.product import DEPLOY
from tests.hosts.commands import run
from tests.hosts.debian import CONDA_CREATE, PYTHON, debian_root

_JAVA = "openjdk-25-jre-headless"
_STORE = home() / "images"
_ENTRYPOINT = Path(__file__).with_name("entrypoint.sh")
_AUTHORITIES = "/etc/ssl/certs/ca-certificates.crt"
_JAVA_AUTHORITIES = "/etc/ssl/certs/java/cacerts"


@dataclass(frozen=True)
class Image:
    """A built image."""

    root: Path
    config: dict
    """In Docker's format: User, Env, Entrypoint and so on."""


@contextmanager
def built_image(name):
    """The image of a Dockerfile, mounted for the length of the block."""
    tag = f"localhost/sluicemq-{name}:{_digest(name)}"
    if tag not in _tags():
        _build(name, tag)
    config = json.loads(_buildah("inspect", "--type=image", tag))["Docker"]["config"]
    with _mounted(tag) as (_, root):
        yield Image(root, config)


def _build(name, tag):
    for outdated in (tag for tag in _tags() if tag.startswith(f"localhost/sluicemq-{name}:")):
        _buildah("rmi", "--force", outdated)
    if name == "spark":
        bases = f"PYTHON={_python_base(_JAVA)}", f"SPARK={_spark_base()}"
    else:
        bases = (f"PYTHON={_python_base()}",)
    options = ["--pull-never", "--isolation=chroot", "--format=docker"]
    options += [f"--build-arg={base}" for base in bases]
    in_use = _containers()
    try:
        _buildah("build", *options, "--file", IMAGES[name], "--tag", tag, wheel.SOURCE)
    finally:
        for container in _containers() - in_use:  # buildah leaves a stage without instructions mounted.
            _buildah("rm", container)


def _python_base(*packages):
    """Debian with `python` and `pip` in /usr/local. It trusts this machine's authorities, for package mirrors."""
    debian = debian_root(*packages, suite="trixie")
    tag = f"localhost/python-stand-in:{debian.name}"
    if tag not in _tags():
        with _mounted("scratch") as (container, root):
            run("cp", "-a", f"{debian}/.", root)
            run("rm", "-r", root / "usr/local")
            place = f"--prefix={root}/usr/local", "--relocate-prefix=/usr/local"
            run("micromamba", *CONDA_CREATE, *place, PYTHON, "pip")
            for file in (_AUTHORITIES, _JAVA_AUTHORITIES):
                if Path(file).exists() and Path(f"{root}{file}").exists():
                    shutil.copy(file, f"{root}{file}")
            variables = "PATH=/usr/local/bin:/usr/sbin:/usr/bin", "LANG=C.UTF-8", f"PIP_CERT={_AUTHORITIES}"
            _buildah("config", *(f"--env={variable}" for variable in variables), container)
            _buildah("commit", container, tag)
    return tag


def _spark_base():
    tag = "localhost/spark-stand-in:latest"
    with _mounted("scratch") as (container, _):
        _buildah("copy", container, _ENTRYPOINT, "/opt/entrypoint.sh")
        _buildah("commit", "--timestamp=0", container, tag)
    return tag


def _digest(name):
    files = [
        IMAGES[name],
        DEPLOY / "install.sh",
        DEPLOY / "constraints.txt",
        _ENTRYPOINT,
        *(wheel.SOURCE / file for file in wheel.DESCRIPTION),
    ]
    files += sorted(file for package in wheel.packages() for file in (wheel.SOURCE / package).rglob("*"))
    digest = hashlib.sha256()
    for file in files:
        if file.is_file() and file.suffix != ".pyc":
            digest.update(bytes(file.relative_to(wheel.SOURCE)) + file.read_bytes())
    return digest.hexdigest()[:12]


@contextmanager
def _mounted(image):
    container = _buildah("from", "--pull-never", image)
    try:
        yield container, Path(_buildah("mount", container))
    finally:
        _buildah("rm", container)


def _containers():
    return set(_buildah("containers", "--quiet").split())


def _tags():
    return _buildah("images", "--format={{.Name}}:{{.Tag}}").split()


def _buildah(*words):
    store = f"--root={_STORE}/root", f"--runroot={_STORE}/run"
    driver = "--storage-driver=overlay", "--storage-opt=overlay.skip_mount_home=true"
    return run("buildah", *store, *driver, *words, timeout=1800)
