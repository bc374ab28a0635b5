"""The hosts' lifetime. Scenarios share Kafka and the stores, and each starts the units that it needs."""

import fcntl
import os
import shutil
import time
from pathlib import Path

import pytest

from tests.hosts import network, recipe, releases
from tests.hosts.debian import CACHE, debian_root
from tests.hosts.host import PACKAGES, STATE

_PROGRAMS = {
    "debootstrap": "debootstrap",
    "systemd-nspawn": "systemd-container",
    "ip": "iproute2",
    "sysctl": "procps",
    "openssl": "openssl",
    "git": "git",
}
"""With their Debian packages."""
_SET_UP = STATE / "set-up"


def pytest_collection_modifyitems(items):
    """The upgrade goes first, so that the other scenarios can continue on its hosts."""
    items.sort(key=lambda item: item.path != Path(__file__).with_name("test_upgrade.py"))


@pytest.fixture(scope="package")
def _network(pytestconfig):
    if lacking := list(_lacking()):
        pytest.fail(f"The test hosts need {'; '.join(lacking)}.", pytrace=False)
    debian_root(*PACKAGES)
    with (CACHE / "running.lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            pytest.fail("Another run is using the test hosts: wait for it, and use no -n.", pytrace=False)
        releases.install_runtime()
        releases.install_current()
        releases.install_previous()
        keeps = pytestconfig.getoption("--keep-hosts")
        try:
            if not (keeps and network.namespace(network.CLIENTS).exists()):
                _remove_hosts()  # A run that was killed leaves them.
                network.remove()
                network.create()
            with network.entered(network.CLIENTS):
                yield
        finally:
            if not keeps:
                _remove_hosts()
                network.remove()


@pytest.fixture
def release():
    """What the hosts begin with. Any other than the current release gets new hosts."""
    return releases.CURRENT


@pytest.fixture
def results(_network, request):
    """The scenario's folder for the clients' history and every host's journal."""
    folder = request.config.rootpath / "bench/results/hosts" / request.node.name
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    since = f"--since=@{int(time.time())}"
    yield folder
    for host in recipe.ALL_HOSTS:
        if host.folder.exists():
            (folder / f"{host.name}.log").write_text(host.journal(since))
    print(f"\nThe journals are in {folder}")  # noqa: T201


@pytest.fixture(autouse=True)
def _machines(results, release, request):  # noqa: ARG001 - a failed setup needs its journals too
    """The recipe up to the start of the units. It also restores the hosts after a scenario that has failed."""
    if release != releases.CURRENT or not _SET_UP.exists():
        _remove_hosts()
        recipe.set_up_servers(release)
        recipe.set_up_kafka()
        _SET_UP.touch()
    else:
        for host in (recipe.SERVICES, *recipe.MACHINES):
            host.boot()
            recipe.select_release(host, release)
    failures = request.session.testsfailed
    yield
    if release != releases.CURRENT and request.session.testsfailed > failures:
        _SET_UP.unlink()  # Some units may still run the earlier release.


def _lacking():
    if os.geteuid():
        yield "root"
    if not Path("/proc/self/ns/net").exists():
        yield "Linux with network namespaces"
    if not shutil.which("micromamba"):
        yield "micromamba"
    for program, package in _PROGRAMS.items():
        if not shutil.which(program):
            yield f"{program} (Debian's package {package})"


def _remove_hosts():
    for host in recipe.ALL_HOSTS:
        host.kill()
    shutil.rmtree(STATE, ignore_errors=True)
