"""Authentication under a mount point, and with a client id prefix."""

from dataclasses import replace

import pytest

from edge.mqtt.packets import Will
from edge.mqtt.reason_codes import ReasonCode
from sluicemq.identity.answers import NO_RULES, ClientType, Success
from tests.edge.gateway.access.harness import FakeProvider, Guarded, Quick, until

ANYBODY = Success(ClientType.DEVICE, NO_RULES, "test")
BY_USER_NAME = Quick(lambda attempt: replace(ANYBODY, mount_point=attempt.username or ""))


@pytest.mark.parametrize(
    ("later_tenant", "later_login", "is_overtaken"),
    [("acme", "test", True), ("acme", "other", False), ("globex", "test", False), ("", "test", False)],
)
async def test_only_its_own_login_overtakes_a_slow_authentication(later_tenant, later_login, is_overtaken):
    provider = FakeProvider()
    gateway = Guarded(provider)
    earlier = gateway.connect("sensor-1")
    gateway.connect("sensor-1")
    await provider.until_asked(2)
    provider.answers[1].set_result(replace(ANYBODY, mount_point=later_tenant, who=later_login))
    await until(lambda: "ConnectRequested" in gateway.words())
    provider.answers[0].set_result(replace(ANYBODY, mount_point="acme"))
    await until(lambda: len(gateway.said) > 1 or earlier.handle or earlier.core.is_rejected)
    assert earlier.core.is_rejected == is_overtaken
    await gateway.access.close()


@pytest.mark.parametrize(
    ("client_id", "fields", "reason", "why"),
    [
        ("$tenant:acme:sensor-1", {}, 0x85, "those of tenants"),
        ("x" * 65_530, {"user_name": "acme"}, 0x85, "too long with its mount point"),
        ("c", {"user_name": "acme", "will": Will("x" * 65_533, b"")}, 0x90, "too long with its mount point"),
        ("c", {"user_name": "acme", "will": Will("$SYS/clients/x/state", b"")}, 0x87, ""),
        ("c", {"user_name": "acme/eu"}, 0x87, "may lie inside another"),
    ],
    ids=range(5),
)
async def test_what_would_cross_or_not_fit_is_rejected(client_id, fields, reason, why):
    gateway = Guarded(BY_USER_NAME)
    connection = gateway.connect(client_id, **fields)
    assert await gateway.code(connection) == reason
    assert why in (connection.core.end_detail or "")
    await gateway.access.close()


async def test_a_prefix_binds_the_ids_that_clients_choose():
    gateway = Guarded(Quick(lambda _: replace(ANYBODY, client_id_prefix="acme-")))
    assert await gateway.code(gateway.connect("globex-1")) == ReasonCode.CLIENT_IDENTIFIER_NOT_VALID
    for client_id in "acme-1", "":
        await gateway.accept(client_id)
    await gateway.access.close()
