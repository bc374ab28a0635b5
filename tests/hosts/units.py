"""Starts, stops and observes the shipped systemd units."""

import re
from typing import NamedTuple

import httpx

from admin.stack.wheel import SOURCE
from tests.hosts import kafka
from tests.hosts.commands import wait_for
from tests.hosts.host import Host
from tests.hosts.recipe import ALL_HOSTS, H1, H2, H3

PORTS = {
    file.stem.removeprefix("sluicemq-"): int(port)
    for file in (SOURCE / "deploy/systemd").glob("*[!@].service")
    for port in re.findall(r"METRICS_LISTEN=.*:(\d+)", file.read_text())
}
"""By name, the metrics port of every unit that keeps running, except for templates."""
HTTP = httpx.Client(trust_env=False, timeout=10, limits=httpx.Limits(max_keepalive_connections=0))

_SECONDS_TO_START = 300


class Unit(NamedTuple):
    """sluicemq-NAME.service on a host."""

    host: Host
    name: str

    def __repr__(self):
        return f"{self.name}@{self.host.name}"

    @property
    def port(self):
        """Its metrics port."""
        return PORTS.get(self.name) or int(self.name.replace("edge@", "95"))

    @property
    def instance(self):
        """Its label in Prometheus."""
        return f"{self.host.name}:{self.port}"

    def systemctl(self, command):
        return self.host.sh(f"systemctl {command} sluicemq-{self.name}")

    def invocation(self):
        """An id that changes with every start."""
        return self.systemctl("show --value --property=InvocationID")

    def has_tried_to_start(self):
        """Whether it has got as far as a warning or its port, or has exited since the boot."""
        return bool(
            re.search("WARNING [a-z]|ERROR|LISTENING|STARTED", self.log())
            or int(self.systemctl("show --value --property=NRestarts"))
        )

    def log(self, *options):
        """What it has logged since its last start."""
        return self.host.journal(f"_SYSTEMD_INVOCATION_ID={self.invocation()}", *options)

    def metric(self, name):
        """The sum of a metric's series, of which there must be one."""
        values = re.findall(rf"^{name}(?:{{.*}})? (\S+)$", self._get("/metrics"), re.MULTILINE)
        assert values, f"{self} has no {name}"
        return sum(map(float, values))

    def wait_ready(self):
        wait_for(f"{self} to be ready", lambda: self._get("/health/ready"), _SECONDS_TO_START, interval=1)

    def _get(self, path):
        return get(f"http://{self.host.address}:{self.port}{path}").text


GATEWAY_UNITS = Unit(H1, "gateway"), Unit(H2, "gateway")
ROUTERS = Unit(H1, "router"), Unit(H2, "router")
SINK, ADMIN = Unit(H3, "sink"), Unit(H3, "admin")
RECIPE = (*GATEWAY_UNITS, *ROUTERS, SINK, ADMIN)
MINIMAL = (*GATEWAY_UNITS, ROUTERS[0], SINK)


def get(url, **parameters):
    """A successful response. Anything else fails an assertion, which `wait_for` retries."""
    try:
        response = HTTP.get(url, params=parameters)
    except httpx.TransportError as error:
        raise AssertionError(f"{url}: {error!r}") from None
    assert response.is_success, f"{url}: {response.text}"
    return response


def start_only(*units):
    """Enable and start these units, and stop all others."""
    for host in ALL_HOSTS:
        if host.is_running:
            enabled = host.sh("systemctl list-dependencies --plain multi-user.target")
            for name in re.findall(r"sluicemq-([\w@-]+)", enabled):
                if Unit(host, name) not in units:
                    Unit(host, name).systemctl("disable --now")
    for unit in units:
        unit.systemctl("enable --now")


def wait_ready(*units):
    """Wait for Kafka's replicas, and for these units."""
    kafka.wait_in_sync()
    for unit in units:
        unit.wait_ready()


def run_only(*units):
    """`start_only`, and then `wait_ready`."""
    start_only(*units)
    wait_ready(*units)
