"""The warning about listeners that are reachable from other machines without authentication."""

import pytest

from edge.gateway.access.exposure import Exposure
from edge.gateway.listeners.settings import ListenerSettings
from sluicemq.contracts.state_record import Authentication


@pytest.mark.parametrize(
    ("kind", "address", "client_auth", "is_exposed"),
    [
        ("tcp", "127.0.0.2:1883", "off", False),
        ("tcp", "::1:1883", "off", False),
        ("tcp", "0.0.0.0:1883", "required", True),
        ("ws", ":::8084", "off", True),
        ("tls", "192.0.2.1:8883", "optional", True),
        ("tls", "192.0.2.1:8883", "required", False),
        ("wss", "192.0.2.1:8085", "required", True),
    ],
)
def test_exposed_listeners(kind, address, client_auth, is_exposed):
    settings = ListenerSettings(tls_client_auth=client_auth)
    assert Exposure(settings, lambda: {kind: address}, Authentication).check() == (address,) * is_exposed


def test_warns_once_each_time_authentication_is_switched_off(caplog):
    providers = []
    exposure = Exposure(
        ListenerSettings(), lambda: {"tcp": "0.0.0.0:1"}, lambda: Authentication(tuple(providers))
    )
    for enabled, warnings in [([], 1), ([], 1), (["basic"], 1), ([], 2)]:
        providers[:] = enabled
        assert bool(exposure.check()) is not bool(enabled)
        assert caplog.text.count("0.0.0.0:1 without authentication") == warnings
