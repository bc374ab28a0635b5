"""The optional peer, whose own defaults would reach beyond this machine."""

from ipaddress import ip_address

import psutil
import pytest

from bench.brokers import hivemq
from bench.delivery_stack import deliver


def is_loopback(host):
    return ip_address(host.removeprefix("::ffff:")).is_loopback


@pytest.mark.long
def test_it_delivers_and_uses_only_loopback(tmp_path):
    with hivemq(tmp_path) as broker:
        measured = deliver(broker, pattern="persistent", qos=2, rate=200, warm_up=0, seconds=1)
        sockets = psutil.Process(broker.pid).net_connections()
    assert measured["messages"] > 0
    assert measured["missing"] == 0
    assert broker.ports[0] in {socket.laddr.port for socket in sockets}
    assert all(is_loopback(socket.laddr.ip) for socket in sockets)
