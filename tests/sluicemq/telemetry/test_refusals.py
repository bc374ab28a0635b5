"""A node's memory of refused filters and publishes."""

from sluicemq.telemetry.refusals import MAX_CLIENTS, NAME_CHARACTERS, PER_CLIENT, Refusals


def test_a_flood_keeps_the_latest_and_logs_one_line(caplog):
    refusals = Refusals()
    for client in range(MAX_CLIENTS + 1):
        for topic in range(PER_CLIENT + 1):
            refusals.add(f"c{client}", "publish", f"{topic}" * 1_000, "not_authorized")
    refusals.add("c1", "publish", "3" * 1_000, "not_authorized")
    assert refusals.of("c0") == ()
    assert [(kept.name[0], kept.count) for kept in refusals.of("c1")] == [
        ("3", 2),
        ("5", 1),
        ("4", 1),
        ("2", 1),
        ("1", 1),
    ]
    assert {len(kept.name) for kept in refusals.of("c1")} == {NAME_CHARACTERS}
    assert len(caplog.records) == 1
