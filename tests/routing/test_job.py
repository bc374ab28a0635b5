"""The job as a process: the command line, and failover between routers that share no disk (I4)."""

import itertools
import subprocess
import threading
from collections import defaultdict
from contextlib import ExitStack, closing, contextmanager

import psutil
import pytest

from admin.cluster.states import StateReader
from bench.relay import KafkaRelay
from routing.job import ACTIVE, STANDING_BY, parse_arguments
from routing.supervision.router_log import RouterLog
from routing.supervision.supervisor import PROOF_RECORDS
from sluicemq.contracts.routed_record import decode_route
from tests.job_process import job_process, kill_jvm, wait_until_started
from tests.routing.broker import deduplicated, messages
from tests.spark_session import submit_environment

TOPICS = 7


def job(broker, place, kafka=None, batch_seconds=600):
    place.mkdir()
    arguments = ["--kafka", kafka or broker.bootstrap, "--topic-prefix", broker.topics.prefix]
    arguments += ["--batch-seconds", str(batch_seconds), "--snapshot-dir", str(place)]
    return job_process("routing.job", arguments, place, submit_environment(place))


def jvm_of(process):
    [jvm] = [child for child in psutil.Process(process.pid).children() if child.name() == "java"]
    return jvm


@contextmanager
def traffic(broker, sent):
    """Publish numbers, and add them to `sent` by topic."""
    done = threading.Event()

    def publish():
        for number in itertools.takewhile(lambda _: not done.wait(0.005), itertools.count()):
            broker.publish(f"k/{number % TOPICS}", b"%d" % number)
            sent[f"k/{number % TOPICS}"].append(number)
        broker.flush()

    publisher = threading.Thread(target=publish)
    publisher.start()
    try:
        yield
    finally:
        done.set()
        publisher.join()


def delivered(broker, count):
    """The numbers by topic, deduplicated as a gateway does it."""
    numbers, records = defaultdict(list), broker.records(broker.topics.downlink("n1"))
    for record in itertools.islice(deduplicated(messages(records)), count):
        numbers[decode_route(record.headers).topic].append(int(record.value))
    return numbers


@pytest.mark.system
@pytest.mark.timeout(400)
def test_failover_loses_nothing_and_keeps_the_order(broker, tmp_path):
    broker.create_nodes("n1")
    broker.subscribe("c1", "k/#", "n1")
    broker.flush()
    log, sent = RouterLog(broker.bootstrap, broker.topics), defaultdict(list)
    with ExitStack() as stack:
        with traffic(broker, sent):
            first = stack.enter_context(job(broker, tmp_path / "first"))
            wait_until_started(first, ACTIVE)
            second = stack.enter_context(job(broker, tmp_path / "second"))
            wait_until_started(second, STANDING_BY)
            while sum(log.load().generation.offsets.values()) < PROOF_RECORDS:  # long before a rollover
                with pytest.raises(subprocess.TimeoutExpired):
                    first.wait(0.5)

            jvm_of(first).suspend()  # its Python keeps running, and must not vouch for it
            wait_until_started(second, ACTIVE)
            jvm_of(first).resume()
            wait_until_started(first, STANDING_BY)

            jvm_of(second).terminate()
            wait_until_started(first, ACTIVE)
            assert second.wait(90) == 0
        assert delivered(broker, sum(map(len, sent.values()))) == sent
        kill_jvm(first)


@pytest.mark.long
@pytest.mark.timeout(900)
def test_a_slow_kafka_causes_no_takeover_and_no_restart(broker, tmp_path):
    """I17: a whole rollover, and the delivery of all messages, while every round trip takes 2.1 s."""
    broker.create_nodes("n1")
    broker.subscribe("c1", "k/#", "n1")
    broker.flush()
    sent = defaultdict(list)
    with ExitStack() as stack:
        relay = stack.enter_context(KafkaRelay(broker.bootstrap))
        states = stack.enter_context(closing(StateReader(broker.bootstrap, broker.topics.states)))

        def total(counter):
            return sum(getattr(state, counter) for state, _ in states.view.routers())

        first = stack.enter_context(job(broker, tmp_path / "first", relay.bootstrap, 45))
        wait_until_started(first, ACTIVE)
        second = stack.enter_context(job(broker, tmp_path / "second", relay.bootstrap, 45))
        wait_until_started(second, STANDING_BY)
        relay.round_trip = 2.1
        takeovers, rollovers = total("takeovers"), total("rollovers")
        with traffic(broker, sent):
            while total("rollovers") == rollovers:
                broker.subscribe("c1", "k/#", "n1")  # only a change causes a rollover
                assert (total("takeovers"), total("restarts")) == (takeovers, 0)
                with pytest.raises(subprocess.TimeoutExpired):
                    first.wait(0.5)
        assert delivered(broker, sum(map(len, sent.values()))) == sent
        assert (total("takeovers"), total("restarts"), second.poll()) == (takeovers, 0, None)


@pytest.mark.parametrize(
    ("arguments", "sentence"),
    [
        (["--kafka", "k:1", "--router-id", "a b"], "use 1 to 100 letters"),
        (["--kafka", "k:1", "--batch-seconds", "0"], "--batch-seconds"),
        (["--kafka", "k:1", "--topic-prefix", "a b"], "prefix"),
        (["--kafka", "k:1", "--trigger", "often"], "available-now"),
    ],
)
def test_invalid_arguments_are_rejected(
    arguments: list[str], sentence: str, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit):
        parse_arguments(arguments)
    assert sentence in capsys.readouterr().err
