"""What a coordinator reports of the router."""

import time
from types import SimpleNamespace

from coordinator.monitoring.router_status import UNRESPONSIVE_SECONDS, router_failure, seen
from coordinator.publishing.router_view import RouterView
from sluicemq.contracts.probe_record import ProbeAnswer
from sluicemq.contracts.state_record import RouterSeen


def test_an_unresponsive_router():
    probing = SimpleNamespace(has_answer=False, waiting_for=None)
    assert router_failure(probing) is not None
    probing.has_answer = True
    assert router_failure(probing) is None
    probing.waiting_for = UNRESPONSIVE_SECONDS / 2
    assert router_failure(probing) is None
    probing.waiting_for = UNRESPONSIVE_SECONDS + 5
    assert time.time() - 80 < router_failure(probing).since <= time.time() - probing.waiting_for


def test_the_results_of_probes():
    view = RouterView(2, 1)
    assert seen(view) == RouterSeen()
    for sequence in (1, 2):
        view.sent(sequence, 10.0 * sequence)
        for source in (0, 1):
            view.written(source, 100 * sequence)
            view.answered(
                ProbeAnswer(sequence, source, 100 * sequence, 0, 5, 3), 10.0 * sequence + 0.5 * sequence
            )
    shown = seen(view)
    assert (shown.generation, shown.table_version, shown.backlog) == (3, (5,), 0)
    assert shown.routed == (201, 201)
    assert shown.latency_ms is not None
    assert (shown.latency_ms.last, shown.latency_ms.p50, shown.latency_ms.p99) == (1000.0, 500.0, 1000.0)
    view.sent(3, 40.0)
    view.written(0, 350)
    view.written(1, 250)
    assert (seen(view).outstanding_probes, seen(view).backlog) == (1, 200)
    view.answered(ProbeAnswer(3, 0, 350, 0, 5, 3), 41.0)
    assert seen(view).backlog == 50
