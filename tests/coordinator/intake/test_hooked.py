"""What the hooks hand back takes effect once, however the router repeats it and wherever the intake moves."""

from hypothesis import given
from hypothesis import strategies as st

from coordinator.intake.hooked import HookedSource
from coordinator.intake.sources import Effects
from coordinator.publishing.records import Prepared
from sluicemq.contracts.hooked_record import PUBLISH, RETAIN, SETTLE, Notice
from sluicemq.contracts.link.port import InboundMessage, Result
from sluicemq.contracts.probe_record import PROBE_KEY
from sluicemq.contracts.routed_record import MAX_RULES, ROUTED_HEADERS, RULE_STRIDE, RULES, encode_id
from sluicemq.kafka_io import Message


def source(metadata=""):
    return HookedSource("hooked", 0, metadata, lambda hooked: [hooked.result])


def apply(hooked, partition, offset, action=PUBLISH, topic=b"t"):
    headers = list(zip(ROUTED_HEADERS, (topic, encode_id(partition, offset), action.encode()), strict=True))
    [entry] = hooked.read(Message("hooked", 0, hooked.next_offset, b"", b"v", headers))
    effects = Effects()
    hooked.apply(
        entry, Prepared(entry.content) if isinstance(entry.content, InboundMessage) else Result(), effects
    )
    return effects


OUTPUTS = [
    (partition + rule, offset, action)
    for offset in range(4)
    for partition in (0, 1)
    # Rules come in the order of the file, not of their numbers.
    for rule, action in (
        (0, RETAIN),
        (RULES + MAX_RULES * RULE_STRIDE, PUBLISH),
        (RULES + RULE_STRIDE, PUBLISH),
    )
]


@given(st.lists(st.tuples(st.integers(0, len(OUTPUTS)), st.integers(0, len(OUTPUTS)))))
def test_each_output_is_taken_once_and_in_order(generations):
    hooked, reached, taken = source(), 0, []
    for start, end in [*generations, (len(OUTPUTS), len(OUTPUTS))]:
        for output in OUTPUTS[min(start, reached) : end]:
            effects = apply(hooked, *output)
            taken += [output] * (len(effects.publishes) + len(effects.retained))
        reached = max(reached, end)
        hooked = source(hooked.metadata)
    assert taken == OUTPUTS


def test_a_notice_is_settled_whatever_has_become_of_its_message():
    hooked = source()
    for offset, action in enumerate((RETAIN, PUBLISH, None)):
        if action:
            apply(hooked, 0, offset, action)
        assert apply(hooked, 0, offset, SETTLE).retained == [Notice("t", 0, offset, is_settled=True)]


def test_a_marker_is_no_rejected_record_but_a_bad_topic_is():
    hooked = source()
    assert [apply(hooked, 0, 0, PROBE_KEY).rejected, apply(hooked, 0, 1, topic=b"#").rejected] == [0, 1]
    assert source(hooked.metadata).next_offset == 2


def test_the_state_fits_into_an_offset_and_is_empty_without_hooks():
    hooked = source()
    assert hooked.metadata == ""
    for partition in range(400):
        apply(hooked, partition, 1 << 40)
    assert len(hooked.metadata) < 4_096
    assert not apply(source(hooked.metadata), 399, 1 << 40).publishes
