"""A port in use is found before anything is started."""

import subprocess
import sys

import pytest

from admin.errors import UsageError
from admin.stack.ports import LOOPBACK, free_ports, require_free


def test_free_ports_differ_and_can_be_listened_on() -> None:
    ports = free_ports(20)
    assert len(set(ports)) == 20
    for port in ports:
        require_free(LOOPBACK, port)


def test_separate_calls_do_not_repeat_a_port():
    """A stack chooses all its ports before any component listens."""
    ports = [free_ports(1)[0] for _ in range(1_000)]
    assert len(set(ports)) == len(ports)


def test_another_process_leaves_chosen_ports_alone():
    ours = free_ports(500)
    program = "from admin.stack.ports import free_ports; print(*free_ports(500))"
    theirs = set(map(int, subprocess.check_output([sys.executable, "-c", program]).split()))
    assert len(theirs.difference(ours)) == 500


@pytest.mark.parametrize(
    ("host", "port"), [("127.0.0.1", 65536), ("192.0.2.1", 1883), ("no.such.host.invalid", 1883)]
)
def test_addresses_that_cannot_be_listened_on(host: str, port: int) -> None:
    with pytest.raises(UsageError, match="give"):
        require_free(host, port)
