"""The integrations of `sluicemq up` pass the admission's queue, beside the user's own preferred clients."""

from admin.stack.integrations import preferring_worker
from edge.gateway.listeners.settings import ListenerSettings


def test_the_workers_addresses_join_the_configured_ones(monkeypatch):
    monkeypatch.setenv("SLUICEMQ_PREFERRED_CLIENTS", "wss,10.1.0.0/16")
    [value] = preferring_worker({}, "127.0.0.5").values()
    networks = ListenerSettings(preferred_clients=value).preferred_networks("tcp")
    assert list(map(str, networks)) == ["10.1.0.0/16", "127.0.0.1/32", "127.0.0.5/32", "::1/128"]
