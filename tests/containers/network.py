"""A bridge with a network namespace for each container, and no route to anything else.

The namespaces have no names, so the kernel removes them with their last process.
"""

import os
import socket
from contextlib import ExitStack, contextmanager

from tests.hosts.commands import run
from tests.hosts.network import OWN_NAMESPACE, entered

HUB = "10.79.0.1"
"""The address of the tests themselves, and of the servers that they start."""


class Network:
    """The containers' links, and the hosts file that stands in for DNS."""

    def __init__(self, hosts_file, exits):
        self.hosts_file = hosts_file
        self._exits = exits
        self._links = {}
        hosts_file.write_text("127.0.0.1 localhost\n")

    def link(self, name):
        """A host's namespace file and address. They outlast its container, as a pod's do."""
        if name not in self._links:
            number = len(self._links) + 2
            address = f"10.79.0.{number}"
            with entered():
                namespace = (
                    f"/proc/{os.getpid()}/fd/{self._exits.enter_context(OWN_NAMESPACE.open()).fileno()}"
                )
            run(*f"ip link add veth{number} up master eth0 type veth peer eth0 netns {namespace}".split())
            _bring_up(namespace, address)
            self.add_names(address, name)
            self._links[name] = namespace, address
        return self._links[name]

    def add_names(self, address, *names):
        """Let all containers resolve these names."""
        with self.hosts_file.open("a") as file:
            print(address, *names, file=file)


@contextmanager
def private_network(folder):
    """Move this thread, and the processes that it starts, to the hub of a new network."""
    with entered(), ExitStack() as exits:
        # Without an address of its own, a bridge changes it as links are added.
        run("ip", "link", "add", "eth0", "address", "02:79:00:00:00:01", "type", "bridge")
        _bring_up(OWN_NAMESPACE, HUB)
        yield Network(folder / "hosts", exits)


def is_listening(address, port):
    """Whether a TCP port accepts connections."""
    with socket.socket() as probe:
        return probe.connect_ex((address, port)) == 0


def _bring_up(namespace, address):
    commands = f"link set lo up\nlink set eth0 up\naddress add {address}/24 dev eth0\n"
    run("nsenter", f"--net={namespace}", "ip", "-batch", "-", input=commands)
