"""What the answers to probes prove, and what they do not."""

from coordinator.publishing import router_view
from coordinator.publishing.router_view import RouterView
from sluicemq.contracts.probe_record import ProbeAnswer


def answer(sequence: int, source: int, table: int, version: int, generation: int = 0) -> ProbeAnswer:
    return ProbeAnswer(sequence, source, 0, table, version, generation)


def test_a_version_counts_when_all_sources_have_answered() -> None:
    view = RouterView(2, 1)
    view.sent(1, 10.0)
    assert not view.answered(answer(1, 0, 0, 7), 10.5)
    assert view.version(0) == 0
    assert view.answered(answer(1, 1, 0, 5), 12.0)
    assert view.version(0) == 5
    assert view.latency == 2.0
    assert view.outstanding == 0


def test_waiting_for_the_router_to_start_is_no_latency_but_a_later_outage_is() -> None:
    view = RouterView(1, 1)
    for sent_at, answered_at in (((1, 2, 3), 20), ((21,), 21.5), ((30, 31), 40)):
        for sequence in sent_at:
            view.sent(sequence, sequence)
        for sequence in sent_at:
            view.answered(answer(sequence, 0, 0, 5), answered_at)
    assert list(view.latencies) == [0.5, 10, 9]


def test_the_slowest_source_holds_the_version_back() -> None:
    view = RouterView(2, 1)
    for sequence, versions in ((1, (5, 5)), (2, (9, 5)), (3, (9, 9))):
        view.sent(sequence, 0)
        for source, version in enumerate(versions):
            view.answered(answer(sequence, source, 0, version), 1)
        assert view.version(0) == min(versions)


def test_answers_to_an_earlier_incarnation_complete_nothing() -> None:
    view = RouterView(1, 1)
    assert not view.answered(answer(17, 0, 0, 3), 1)
    assert view.completed == 0


def test_an_older_generation_holds_the_version_back_while_it_answers() -> None:
    view = RouterView(1, 1)
    view.sent(1, 0)
    view.answered(answer(1, 0, 0, 5, generation=0), 1)
    view.sent(2, 0)
    view.answered(answer(2, 0, 0, 5, generation=0), 1)
    view.answered(answer(2, 0, 0, 9, generation=1), 1)
    assert view.version(0) == 5
    view.sent(3, 0)
    view.answered(answer(3, 0, 0, 9, generation=1), 1)
    view.sent(4, 9)
    view.answered(answer(4, 0, 0, 9, generation=1), 10)
    assert view.version(0) == 9


def test_an_older_generation_that_answers_second_still_holds_the_version_back():
    view = RouterView(1, 1)
    view.answered(answer(0, 0, 0, 5, generation=1), 0)
    for sequence in range(1, 4):
        at = 10 * sequence
        view.sent(sequence, at)
        assert view.answered(answer(sequence, 0, 0, 9, generation=2), at)
        assert view.version(0) == 5
        view.answered(answer(sequence, 0, 0, 5, generation=1), at)


def test_a_restarted_router_restarts_its_generations() -> None:
    view = RouterView(1, 1)
    view.sent(1, 0)
    view.answered(answer(1, 0, 0, 5, generation=7), 1)
    view.sent(2, 0)
    view.answered(answer(2, 0, 0, 9, generation=2), 1)
    view.sent(3, 9)
    view.answered(answer(3, 0, 0, 9, generation=2), 10)
    assert view.version(0) == 9


def test_a_probe_answered_in_parts_by_two_generations_is_not_complete() -> None:
    view = RouterView(2, 1)
    view.sent(1, 0)
    assert not view.answered(answer(1, 0, 0, 5, generation=1), 1)
    assert not view.answered(answer(1, 1, 0, 9, generation=2), 1)
    assert view.version(0) == 0


def test_an_unresponsive_router_costs_bounded_memory() -> None:
    view = RouterView(1, 1)
    for sequence in range(1_000):
        view.sent(sequence, 0)
    assert view.outstanding == router_view._MAX_OUTSTANDING
