"""The list of the clients with the most drops is bounded, and still finds them."""

from sluicemq.contracts import typed_json
from sluicemq.contracts.client_drops import ClientDrops
from sluicemq.telemetry import drop_ranking
from sluicemq.telemetry.drop_ranking import KEPT, MEMORY_MS, DropRanking


def test_a_steady_loser_is_found_among_a_fleet():
    """It comes late, and between two evictions it loses less than any of the others."""
    ranking = DropRanking()
    for number in range(30 * KEPT):
        ranking.add(f"device {number}", "slow", 100 if number < 2 * KEPT else 1)
        if number > 2 * KEPT and number % 10 == 0:
            ranking.add("backend", "slow")
    first = ranking.top()[0]
    assert (first.name, 1_200 < first.count < 1_400) == ("backend", True)
    assert len(ranking.take()) <= 2 * KEPT


def test_the_list_is_bounded_in_bytes():
    ranking = DropRanking()
    ranking.extend((str(number) + "\x01" * 65_000, "slow", 1) for number in range(100))
    assert len(typed_json.dump(ranking.top())) < 20_000


def test_an_entry_lasts_for_a_day_after_its_last_drop(monkeypatch):
    ranking = DropRanking()
    for now_ms, name, count in (0, "old", 9), (0, "a", 1), (5, "a", 2), (MEMORY_MS, "none", 0):
        monkeypatch.setattr(drop_ranking, "epoch_ms", lambda now_ms=now_ms: now_ms)
        ranking.add(name, "slow", count)
    assert ranking.top() == (ClientDrops("a", "slow", 3, 5),)
