"""The test network: a bridge in one network namespace, and a namespace for each host. Nothing leads out of it."""

import os
from contextlib import contextmanager
from pathlib import Path

from tests.hosts.commands import run

_NAMES = ("clients", "h1", "h2", "h3", "services", "site", "worker1", "worker2")
ADDRESSES = {name: f"10.78.0.{number}" for number, name in enumerate(_NAMES, 10)}
CLIENTS, *HOSTS = _NAMES
SITE_LAN = "10.78.1.2"
"""The site's address for its devices, on a second link that never fails."""
OWN_NAMESPACE = Path("/proc/thread-self/ns/net")

_CLIENT_TCP = (
    "keepalive_time=4",
    "keepalive_intvl=2",
    "keepalive_probes=3",
    "retries2=5",
    "syn_retries=1",
    "syn_linear_timeouts=0",
)
"""Clients without a Keep Alive give up on a silent host within about 12 s. The hosts keep Linux's defaults."""


def namespace(name):
    """The file of a host's network namespace."""
    return Path("/run/netns", f"sluicemq-{name}")


def create():
    """Create the namespaces and their links."""
    for name in _NAMES:
        run("ip", "netns", "add", namespace(name).name)
    _ip(CLIENTS, "link add eth0 type bridge")
    for name in HOSTS:
        _ip(CLIENTS, f"link add {name} up master eth0 type veth peer eth0 netns {namespace(name).name}")
    for name, address in ADDRESSES.items():
        _ip(name, "link set lo up", f"link set eth0 address {_mac(name)} up")
        set_address(name, address)
    _ip(CLIENTS, f"link add lan up type veth peer lan netns {namespace('site').name}")
    _ip(CLIENTS, "address add 10.78.1.1/24 dev lan")
    _ip("site", "link set lan up", f"address add {SITE_LAN}/24 dev lan")
    run(
        "nsenter",
        f"--net={namespace(CLIENTS)}",
        "sysctl",
        "--ignore",
        *(f"net.ipv4.tcp_{setting}" for setting in _CLIENT_TCP),
    )


def remove():
    """Remove whatever `create` has made."""
    for path in filter(Path.exists, map(namespace, _NAMES)):
        run("ip", "netns", "delete", path.name)


def set_address(name, address):
    """Replace a host's address. Its open connections are told nothing."""
    _ip(name, "address flush dev eth0")
    # Without permanent neighbours, a failed ARP request would tell a sender that its peer is gone.
    neighbours = (f"neighbour replace {ADDRESSES[name]} lladdr {_mac(name)} dev eth0" for name in _NAMES)
    _ip(name, f"address add {address}/24 dev eth0", *neighbours)


def add_client_addresses(count):
    """Give the clients further source addresses, and return them."""
    addresses = [f"10.78.0.{100 + number}" for number in range(count)]
    _ip(CLIENTS, *(f"address replace {address}/24 dev eth0" for address in addresses))
    return addresses


def disconnect(name):
    """Let all packets from and to a host vanish. Its own link stays up."""
    _ip(CLIENTS, f"link set {name} nomaster")


def connect(name):
    """Undo `disconnect`."""
    _ip(CLIENTS, f"link set {name} master eth0")


@contextmanager
def entered(name=None):
    """Move this thread, and the threads and processes that it starts, into a host's namespace or a new one."""
    with OWN_NAMESPACE.open() as outside:
        if name is None:
            os.unshare(os.CLONE_NEWNET)
        else:
            with namespace(name).open() as inside:
                os.setns(inside, os.CLONE_NEWNET)
        try:
            yield
        finally:
            os.setns(outside, os.CLONE_NEWNET)


def _mac(name):
    return f"02:78:00:00:00:{_NAMES.index(name):02x}"


def _ip(name, *commands):
    run("ip", "-netns", namespace(name).name, "-batch", "-", input="\n".join(commands) + "\n")
