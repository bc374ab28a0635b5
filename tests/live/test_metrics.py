"""Each running component exports the metrics in docs/metrics.md, with correct values."""

import time
from collections.abc import Callable

import pytest

from admin.stack.embedded import Stack
from admin.stack.gateway import MqttAddress
from tests.docs.metrics_page import families, page_label_values, page_metrics, scraped_metrics, shown_name
from tests.live.conftest import Connecting
from tests.sluicemq.telemetry.scraping import Scrape

pytestmark = [
    pytest.mark.integration,
    pytest.mark.timeout(600, func_only=True),
    pytest.mark.only_real("HTTP"),
]


def scrape_of(stack: Stack, part: str) -> Scrape:
    """A component's metrics endpoint. The sink becomes ready later than the stack."""
    stack.wait_ready(part, 300)
    return Scrape(stack.metrics[part].removesuffix("/metrics"))


def value(scrape: str, name: str, **labels: str) -> float:
    return next(
        sample.value
        for family in families(scrape)
        for sample in family.samples
        if sample.name == name and labels.items() <= sample.labels.items()
    )


def until(is_so: Callable[[], bool]) -> None:
    """Poll until the condition holds."""
    while not is_so():
        time.sleep(0.1)


@pytest.mark.parametrize(
    ("running", "part"),
    [("gw1", "gateway"), ("router", "router"), ("sink", "sink"), ("gw2", "process"), ("sink", "health")],
)
def test_scraped_metrics_match_the_documentation(stack: Stack, running: str, part: str) -> None:
    scrape = scrape_of(stack, running)
    until(lambda: scrape.ready()[0] == 200)
    text = scrape.metrics()
    found, page = scraped_metrics(text, part), page_metrics(part)
    if part == "process":  # the router and sinks use other labels than `node`
        found = {name: (kind, labels | {"sink"}) for name, (kind, labels) in found.items()}
        page = {name: ("gauge", labels) for name, (_, labels) in page.items()}
    optional = {"sluicemq_router_last_batch_duration_seconds", "sluicemq_router_last_batch_rows"}
    optional |= {name for name in page if "_spool_" in name or "_hook_" in name or name.endswith("_link_up")}
    optional.add("sluicemq_gateway_certificate_expiry_time_seconds")  # only with TLS
    assert found.keys() - optional == page.keys() - optional
    for name, (kind, _) in found.items():
        assert kind == page[name][0], name
    values = page_label_values()
    for family in families(text):
        if family.samples and (name := shown_name(family)) in found:  # a batch may not have ended yet
            assert found[name][1] == page[name][1], name
        for sample in family.samples:
            for label, shown in sample.labels.items():
                assert shown in values.get((sample.name, label), {shown})


async def test_metrics_reflect_traffic(
    stack: Stack, connect: Connecting, gw1: MqttAddress, topic: str
) -> None:
    scrape = scrape_of(stack, gw1.node)
    names = ("publishes_total", "publishes_durable_total", "deliveries_total", "clients_accepted_total")
    before = {name: value(scrape.metrics(), f"sluicemq_gateway_{name}") for name in names}
    peer = await connect(gw1)
    await peer.subscribe(topic)
    for _ in range(10):
        await peer.publish(topic, "x", 1)
    await peer.take(10)
    text = scrape.metrics()
    for name in names:
        least = 1 if name.startswith("clients") else 10
        assert value(text, f"sluicemq_gateway_{name}") >= before[name] + least
    assert value(text, "sluicemq_gateway_connections") >= 1
    assert value(text, "sluicemq_gateway_subscriptions") >= 1
    combined = scrape_of(stack, "gw1").metrics()  # Only coordinators probe the router.
    assert value(combined, "sluicemq_gateway_router_probe_latency_seconds_count") >= 1
    router = scrape_of(stack, "router").metrics()
    assert value(router, "sluicemq_router_generation") >= 1
    assert value(router, "sluicemq_router_queries_total") >= 1
    assert value(scrape_of(stack, "sink").metrics(), "sluicemq_process_info", part="sink") == 1


async def test_a_scrape_names_no_client(
    stack: Stack, connect: Connecting, gw1: MqttAddress, client_id: str, topic: str
) -> None:
    peer = await connect(gw1, client_id=client_id)
    await peer.subscribe(topic)
    for part in stack.metrics:
        text = scrape_of(stack, part).metrics()
        assert client_id not in text
        assert topic not in text
