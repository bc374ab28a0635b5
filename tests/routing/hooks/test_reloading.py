"""Which hooks apply to which messages after the file is edited."""

from functools import partial

import pytest

from routing.errors import HooksError
from routing.hooks.hooks import Hooks
from routing.supervision import hooks_file
from routing.supervision.generations import Generation
from routing.supervision.hook_versions import HookVersions
from routing.supervision.hooks_file import HooksFile, error_of
from routing.supervision.planning import QueryPlan
from sluicemq.contracts.routed_record import decode_route
from tests.routing.hooks.test_hooks import TOPICS, publishes, rule, sql
from tests.routing.running import running_router
from tests.routing.supervision.test_hook_versions import Log
from tests.sluicemq.stores.servers import eventually

pytestmark = pytest.mark.long


def version(name, more=""):
    text = sql("SELECT concat('NAME/', topic) AS topic FROM messages")
    text += rule("SELECT 'NAME-rule' AS topic, payload FROM messages", more=more)
    return text.replace("NAME", name)


def plan(start, end, **paused):
    return QueryPlan(generation=Generation(1, {2: start}, paused), source_ends={2: end})


def broken_function(_messages):
    raise KeyError("site")


@pytest.fixture
def file(tmp_path, monkeypatch):
    monkeypatch.setattr(hooks_file, "POLL_SECONDS", 0)
    (tmp_path / "hooks.toml").write_text(version("a"))
    return tmp_path / "hooks.toml"


@pytest.fixture
def watched(spark, file):
    return HooksFile(file, lambda configuration: Hooks(configuration).validate(spark, TOPICS))


@pytest.fixture
def versions(spark):
    return HookVersions(
        Log(), partial(error_of, lambda configuration: Hooks(configuration).validate(spark, TOPICS))
    )


def edit(watched, file, text):
    file.write_text(text)
    assert not watched.poll()  # it may be half written
    return watched.poll()


def topics(spark, hooks, count):
    found = hooks.publishes(publishes(spark, *[{}] * count), False).collect()
    return [row.topic.lstrip("\0") for row in found]


def test_each_message_keeps_the_hooks_that_may_have_processed_it(spark, file, watched, versions):
    watched.for_plan(plan(0, 0), versions)
    assert edit(watched, file, version("b", 'kafka_topic = "own"'))
    watched.for_plan(plan(0, 1), versions)
    assert edit(watched, file, version("c"))
    hooks = watched.for_plan(plan(0, 2), versions)
    assert topics(spark, hooks, 3) == ["a/t", "a-rule", "b/t", "b-rule", "c/t", "c-rule"]
    assert hooks.kafka_topics == {"own"}

    assert len(watched.for_plan(plan(9, 9, paused={2: 1}), versions).replaced) == 1
    assert not watched.for_plan(plan(2, 9), versions).replaced


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("[[rules", "is not TOML"),
        (sql("SELECT nope AS topic FROM messages"), "nope"),
        (f'[[transformations]]\nfunction = "{__name__}:broken_function"', "raised KeyError('site')"),
        ('[lookups.x]\nformat = "nope"\nkey = ["k"]', "nope"),
    ],
)
def test_a_broken_edit_is_reported_once_and_changes_nothing(
    spark, file, watched, versions, caplog, text, reason
):
    assert not edit(watched, file, text)
    assert not watched.poll()
    assert reason in watched.error
    assert caplog.text.count("rejected") == 1
    assert topics(spark, watched.for_plan(plan(0, 0), versions), 1) == ["a/t", "a-rule"]

    assert not edit(watched, file, version("a"))
    assert watched.error is None


def test_a_deleted_file_keeps_the_hooks(file, watched):
    file.unlink()
    assert not any([watched.poll(), watched.poll()])
    assert str(file) in watched.error
    with pytest.raises(HooksError):
        HooksFile(file, lambda _: None)


def test_a_standby_takes_over_with_both_versions(spark, file, watched, versions):
    watched.for_plan(plan(0, 0), versions)
    versions.forget()
    file.write_text(version("b"))
    watched.follow()
    watched.follow()
    assert topics(spark, watched.for_plan(plan(0, 1), versions), 2) == ["a/t", "a-rule", "b/t", "b-rule"]


def test_an_edit_may_remove_a_lookup_with_its_file(spark, file, watched, versions, tmp_path):
    table = tmp_path / "x.csv"
    table.write_text("k\n")
    assert edit(watched, file, f'[lookups.x]\nformat = "csv"\npath = "{table}"\nkey = ["_c0"]')
    watched.for_plan(plan(0, 0), versions)
    table.unlink()
    assert edit(watched, file, version("b"))
    assert topics(spark, watched.for_plan(plan(0, 5), versions), 1) == ["b/t", "b-rule"]


def test_a_running_router_switches_at_one_message(spark, broker, file, tmp_path):
    """No message is routed under both versions, so no consumer can see a duplicate or miss one."""
    broker.create_nodes("n1")
    broker.create(broker.topics.of_hooked(1))
    records = (record for record in broker.records(broker.topics.hooked, seconds=240) if record.value)
    seen: dict[int, set[str]] = {}

    def publish_until(topic):
        while not seen or topic not in seen[len(seen) - 1]:
            number = len(seen)
            broker.publish("t", b"%d" % number)
            broker.flush()
            while len(seen.get(number, ())) < 2:
                record = next(records)
                seen.setdefault(int(record.value), set()).add(decode_route(record.headers).topic)

    with running_router(spark, broker, tmp_path, rollover="seamless", hooks_file=file) as router:
        publish_until("a/t")
        file.write_text("[[rules")
        eventually(lambda: router.supervisor.hooks.error)
        file.write_text(version("b"))
        publish_until("b/t")
    assert list(seen.values()) == [{"a/t", "a-rule"}] * (len(seen) - 1) + [{"b/t", "b-rule"}]


def test_a_successor_routes_again_with_the_old_hooks(spark, broker, file, tmp_path):
    broker.create_nodes("n1")
    broker.create(broker.topics.of_hooked(1))
    records = (record for record in broker.records(broker.topics.hooked, seconds=240) if record.value)
    seen = []
    for name in ("a", "b"):
        file.write_text(version(name))
        with running_router(
            spark, broker, tmp_path / name, batch_seconds=600, rollover="seamless", hooks_file=file
        ) as router:
            router.wait_until(router.started.is_set)
            broker.publish("t", name.encode())
            broker.flush()
            while (name.encode(), f"{name}/t") not in seen:
                record = next(records)
                seen.append((record.value, decode_route(record.headers).topic))
    assert [topic for value, topic in seen if value == b"a" and topic.endswith("/t")] == ["a/t", "a/t"]
