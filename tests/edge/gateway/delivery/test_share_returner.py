"""A share group gets back what a clean member's connection cannot take."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from confluent_kafka import Message

from edge.gateway.delivery.fanout import Fanout
from edge.gateway.delivery.share_returner import ShareReturner
from edge.gateway.matching.local import LocalSubscriptions, Subscription
from edge.mqtt.limits import ServerLimits
from edge.mqtt.packets import Disconnect
from edge.mqtt.protocol import ProtocolVersion
from sluicemq.contracts.shared_record import encode_headers
from sluicemq.telemetry.counters import Counters
from tests.edge.gateway.delivery.devices.client import message_headers
from tests.edge.mqtt.connection_pair import connected_server, packet_bytes

GROUP, V5 = "$share/g/a", ProtocolVersion.V5


@pytest.mark.parametrize("is_closed", [False, True], ids=["full", "closed"])
async def test_all_but_sent_qos_2_returns(is_closed):
    core = connected_server(limits=ServerLimits(maximum_in_flight=1, maximum_queued=2))
    member, link, counters = Mock(core=core, is_persistent=False, held_messages=None), Mock(), Counters()
    local, returner = LocalSubscriptions(), ShareReturner(link, counters)
    local.add(member, GROUP, Subscription(2))
    tracing = SimpleNamespace(active=None)
    fanout = Fanout(
        local, None, counters, None, lambda _: member, returner.requeue_record, None, tracing, None
    )
    for number in range(6):
        headers = encode_headers(message_headers((0, number), 2, filter=GROUP), 0, number, "c")
        fanout.take([Message(value=b"%d" % number, headers=headers)])
        if is_closed and not number:
            core.receive_data(packet_bytes(Disconnect(), V5), 1.0)
    returner.leave(member)
    assert sorted(int(call.args[2]) for call in link.append.call_args_list) == [1, 2, 3, 4, 5]
    assert counters.shared_dropped_sent == counters.shared_dropped == 1
