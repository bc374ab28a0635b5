"""Live messages that wait for a condition keep their order, and a bounded amount of memory."""

from functools import partial

from hypothesis import given
from hypothesis import strategies as st

from edge.gateway.connections.held_messages import HeldMessages
from edge.mqtt.limits import ServerLimits
from sluicemq.contracts.routed_record import Route

MESSAGES = st.lists(st.tuples(st.sampled_from("abc"), st.sampled_from([0, 0, 0, 0, 1]), st.booleans()))
"""Topic, QoS and RETAIN."""


@given(MESSAGES)
def test_an_overflow_drops_only_qos_0_and_the_newest_values_last(messages):
    messages = [("a", 0, True), *messages]
    held, sent, due = HeldMessages(ServerLimits(maximum_queued=24)), [], []
    dropped = 0
    for offset, (topic, qos, retain) in enumerate(messages):
        is_value, send = retain and not qos, partial(sent.append, offset)
        is_due = (lambda: bool(due)) if is_value else None
        if not held.hold(
            Route(0, offset, topic, "#"), (), 1, send, qos=qos, is_value=is_value, is_due=is_due
        ):
            send()
        if held.is_full:
            dropped += held.shed()
        assert held.droppable_bytes <= 12
    due.append(True)
    held.release()

    assert not held.is_needed
    assert sent == sorted(set(sent))
    assert len(sent) + dropped == len(messages)
    acknowledged = [offset for offset, (_, qos, _) in enumerate(messages) if qos]
    assert set(acknowledged) <= set(sent)
    if len(acknowledged) <= 3:
        newest = {topic: offset for offset, (topic, qos, retain) in enumerate(messages) if retain and not qos}
        assert set(newest.values()) <= set(sent)
