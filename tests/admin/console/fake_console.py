"""Serves a console on a fake cluster."""

import json
import threading
import time
from dataclasses import replace
from unittest.mock import Mock

import uvicorn

from admin.api.app import create_app
from admin.api.server import server_config
from admin.api.services import Services
from admin.cli.administration import LISTENING
from admin.cluster import maintenance
from admin.cluster.kafka import Group
from admin.cluster.sinks import SinkUrls
from admin.cluster.states import StateView
from admin.console.mount import mount_console
from sluicemq.contracts import drain_record
from sluicemq.contracts.client_activity import ClientActivity, Refusal, Traffic, Unacknowledged
from sluicemq.contracts.client_drops import ClientDrops
from sluicemq.contracts.historical_record import HistoricalRecord
from sluicemq.contracts.hook_trial import HookCounts, TrialResult
from sluicemq.contracts.publish_record import PublishRecord
from sluicemq.contracts.session_event import APPLICATION, NEVER, Subscription
from sluicemq.contracts.state_record import AdmissionState, FailingCheck, HookState, Latency, Rates
from sluicemq.identity.database import open_database
from sluicemq.stores.historical.store import StatisticsStore
from sluicemq.stores.messages import ArrivedMessage
from tests.admin.api.cluster import FakeCluster
from tests.admin.cluster.fakes import ACTIVE, COORDINATOR, EDGE, GATEWAY, SINK, STANDBY, WEBHOOK, FakeParts

SECONDS_BETWEEN = 2.0
"""The components' reporting interval."""
HOOKS = (
    HookState("transformations[0]", "SELECT topic FROM messages WHERE topic <> '<b>debug</b>'", True),
    HookState(
        "rule alarms", "SELECT 'alarm' AS topic FROM messages", False, None, 3, "MALFORMED_RECORD", "lamps/1"
    ),
)
COUNTS = (
    HookCounts("transformations[0]", 1_000, changed=12),
    HookCounts("rule alarms", 1_000, derived=997, failed=3),
)


def fake_clients() -> FakeCluster:
    """Clients of all kinds, what they subscribe to, and what is retained."""
    cluster = FakeCluster()
    for number in range(60):
        cluster.connect(
            f"lamp-{number:02}", f"gw{1 + number % 2}", 3600, address=f"192.0.2.{number}", keep_alive=60
        )
        cluster.subscribe(f"lamp-{number:02}", Subscription(f"lamps/{number:02}/set", 1))
    cluster.connect("billing", expiry=NEVER, client_type=APPLICATION, protocol=4)
    cluster.connect("away", expiry=3600, user_name="ann", credentials="basic:room-1")
    cluster.leave("away")
    cluster.subscribe(
        "lamp-00", Subscription("lamps/+/all", 2, no_local=True), Subscription("$share/g/jobs/#")
    )
    cluster.retain(PublishRecord("$SYS/brokers/gw1/uptime", b"1", "", "gw1", 0, True))
    for number in range(3):
        payload = json.dumps({"on": True, "level": number}).encode()
        cluster.retain(PublishRecord(f"lamps/{number}/state", payload, f"lamp-{number:02}", "gw1", 1, True))
    cluster.delay("lamps/hall/off", "1")
    return cluster


def fake_parts(statistics: str) -> FakeParts:
    """Component states, stored messages and an hour of statistics."""
    parts = FakeParts(SinkUrls(messages=f"{statistics}.messages", statistics=statistics))
    messages = [
        ArrivedMessage(number, 1_764_410_000_000, "lamps/<i>&log", "lamp-00", 1, [], b"<b>%d</b>" % number)
        for number in range(1, 121)
    ]
    parts.cluster.sinks.messages().write(0, None, 121, messages)
    parts.states.view = StateView()
    parts.cluster.questions = Mock(
        activity=fake_activity, try_hooks=lambda wanted: TrialResult(COUNTS, wanted.topic)
    )
    parts.kafka.known_groups["sluicemq-sessions"] = Group("sluicemq-sessions", "Stable", ["gw1"], {})
    store = StatisticsStore(statistics)
    now_ms = round(time.time() * 1000)
    steps = [HistoricalRecord("gw1", now_ms - 60_000 * ago, _counted(60 - ago)) for ago in range(60, 0, -1)]
    store.write(0, None, len(steps), steps)
    store.close()
    return parts


def fake_activity(_node, client_id, _topic=None):
    now_ms = round(time.time() * 1000)
    oldest = Unacknowledged("lamps/00/set", 1, 7, now_ms - 40_000)
    return ClientActivity(
        Traffic(912, 31, 40_100, 1_900, now_ms - 2_000, now_ms - 2_000, now_ms - 40_000, 1, 300, 0, oldest),
        (ClientDrops(client_id, "dropped_expired", 3, now_ms - 90_000),),
        (Refusal("subscribe", "<b>lamps</b>/#", "not_authorized", 2, now_ms - 60_000),),
    )


def _counted(minutes: int) -> dict[str, int]:
    """Plausible counters of a gateway after this many minutes."""
    waves = sum(6_000 + 400 * (minute % 9) for minute in range(minutes))
    return {
        "publishes": waves, "deliveries": 2 * waves, "dropped_slow": minutes // 7, "dropped_expired": minutes // 11,
        "connects": 31 + minutes, "refused": minutes // 15, "unauthorized": minutes // 20, "takeovers": minutes // 9,
    }  # fmt: skip


def keep_saying(parts: FakeParts, stop: threading.Event, failing: tuple[FailingCheck, ...]) -> None:
    """Report component states until stopped."""
    began_ms = round(time.time() * 1000) - 9_000_000
    gateway = replace(
        GATEWAY, started_at_ms=began_ms, version="0.6.0", connections=31, subscriptions=33, memory_bytes=96_000_000,
        cpu_percent=11.5, listeners={"tcp": "127.0.0.1:1883", "ws": "127.0.0.1:8084"},
        router=replace(GATEWAY.router, latency_ms=Latency(3.9, 4.2, 17.5, 60), backlog=0),
        share_strategies={"": "round_robin"},
        counters={"connects": 31, "publishes": 912_345, "deliveries": 1_824_690, "dropped_slow": 3, "refused": 2},
    )  # fmt: skip
    router = replace(
        ACTIVE, started_at_ms=began_ms, version="0.6.0", trigger="realtime", rollover_seconds=60.0, generation=4,
        generation_started_at_ms=began_ms + 240_000, rollovers=3, shapes=4, last_rollover_ms=840, hooks=HOOKS,
    )  # fmt: skip
    listeners = {"tcp": "127.0.0.1:1884", "ws": "127.0.0.1:8085"}
    other = replace(gateway, node="gw2", listeners=listeners, connections=30)
    parts.states.say(
        parts.other("gw3", at_ms=round(time.time() * 1000), started_at_ms=began_ms, is_stopped=True),
        replace(COORDINATOR, started_at_ms=began_ms, is_stopped=True),
        replace(EDGE, started_at_ms=began_ms, is_stopped=True),
    )
    other = replace(other, kafka_round_trip_ms=2_100.0 if failing else 1.0)
    if failing:
        other = replace(other, admission=AdmissionState(4_200, 6.5, 64, 64))
        parts.states.say(replace(WEBHOOK, name="retired", target="https://old.example.com", state="stopped"))
    exposed = ("0.0.0.0:1883",) if failing else ()
    drains = {"gw1": 0.0}
    writer = Mock(write=lambda _topic, _key, value: drains.update(gw1=drain_record.decode(value).rate))
    maintenance.Writer = lambda _: writer
    for number in range(10**9):
        gateway = replace(gateway, drain_rate=drains["gw1"])
        at_ms = round(time.time() * 1000)
        rates = Rates(100.0 + number % 7, 200.0 + number % 5, 0.0)
        parts.states.say(
            replace(gateway, at_ms=at_ms, messages=rates, failing=failing, unauthenticated_listeners=exposed),
            replace(other, at_ms=at_ms, messages=Rates(60.0 + number % 4, 118.0 + number % 9, 0.0)),
            replace(router, at_ms=at_ms, failing=failing),
            replace(STANDBY, at_ms=at_ms, started_at_ms=began_ms, version="0.6.0"),
            replace(
                SINK,
                at_ms=at_ms,
                failing=failing,
                dropped={"queue_limit": 3_990} if failing else {},
                most_dropped=(ClientDrops("<b>billing</b>", "queue_limit", 3_990, at_ms),) if failing else (),
            ),
            replace(WEBHOOK, at_ms=at_ms),
            replace(WEBHOOK, at_ms=at_ms, worker="h2", state="standby"),
        )
        if stop.wait(SECONDS_BETWEEN):
            return


def main(database: str, statistics: str, *failures: str) -> None:
    """Serve until terminated; gw1, the router and the sink report these failures, and gw2 a slow Kafka.

    With failures, there is also a stopped integration.
    """
    failing = tuple(FailingCheck("work", reason, 1) for reason in failures)
    opened = open_database(database)
    parts = fake_parts(statistics)
    stop = threading.Event()
    threading.Thread(target=keep_saying, args=(parts, stop, failing), daemon=True).start()
    parts.cluster.recent.start()
    app = create_app(Services(opened, clients=fake_clients().services, cluster=parts.cluster))
    mount_console(app)
    config = server_config(app, "127.0.0.1", 0)
    bound = config.bind_socket()
    bound.listen(config.backlog)
    where = {"http": f"http://127.0.0.1:{bound.getsockname()[1]}"}
    print(f"{LISTENING} {json.dumps(where)}", flush=True)  # noqa: T201  (the line that the tests wait for)
    uvicorn.Server(config).run([bound])
    stop.set()
