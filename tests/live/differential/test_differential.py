"""SluiceMQ against Mosquitto. `DIFFERENTIAL_SEEDS=100-299` runs other seeds, `DIFFERENTIAL_SEEDS=7` a single one."""

import asyncio
import os
from contextlib import ExitStack
from dataclasses import replace

import pytest

from bench.brokers import mosquitto
from edge.mqtt.packets import Connect, Publish
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_io.topics import create_topics, partition_count
from tests.live.differential.generator import generate
from tests.live.differential.runner import Broker, find_difference
from tests.live.differential.scenarios import SCENARIOS, scenario
from tests.live.differential.script import Script, Step, jobs_topic
from tests.new_topics import await_leaders

pytestmark = [pytest.mark.integration, pytest.mark.only_real("Mosquitto")]

CONCURRENT_SCRIPTS = 8
TIMEOUT = float(os.environ.get("DIFFERENTIAL_TIMEOUT", Broker.step_timeout))


def seed_batches():
    first, _, last = os.environ.get("DIFFERENTIAL_SEEDS", "0-7").partition("-")
    seeds = range(int(first), int(last or first) + 1)
    return [seeds[start : start + CONCURRENT_SCRIPTS] for start in range(0, len(seeds), CONCURRENT_SCRIPTS)]


for_each_batch = pytest.mark.parametrize("seeds", seed_batches(), ids=lambda seeds: f"{seeds[0]}-{seeds[-1]}")


def scenario_seeds():
    """By default, CI runs the first and `make test-long` three more."""
    if "DIFFERENTIAL_SEEDS" in os.environ:
        return [seed for seeds in seed_batches() for seed in seeds]
    return [0, *(pytest.param(seed, marks=pytest.mark.long) for seed in (1, 2, 3))]


@pytest.fixture(params=scenario_seeds())
def scenarios(request, unique):
    return [scenario(name, request.param, unique("diff")) for name in SCENARIOS]


async def check_scripts(scripts, reference, subject):
    reports = await asyncio.gather(*(find_difference(script, reference, subject) for script in scripts))
    if any(reports):
        pytest.fail("\n\n".join(filter(None, reports)), pytrace=False)


@pytest.fixture
def start_mosquitto(tmp_path_factory):
    with ExitStack() as running:

        def start(name, settings=""):
            folder = tmp_path_factory.mktemp("mosquitto")
            broker = running.enter_context(mosquitto(folder, f"allow_anonymous true\n{settings}"))
            if broker is None:
                pytest.skip("Mosquitto is not installed")
            return Broker(name, broker.ports)

        yield start


@pytest.fixture
def differences(start_mosquitto, unique):
    reference = start_mosquitto("Mosquitto")

    async def compare(subject, seeds):
        runs = [find_difference(generate(seed, unique("diff")), reference, subject) for seed in seeds]
        return "\n\n".join(filter(None, await asyncio.gather(*runs)))

    return compare


@for_each_batch
@pytest.mark.roles("combined+edge")
async def test_sluicemq_behaves_like_mosquitto(differences, stack, gw1, gw2, seeds):
    partitions = partition_count(stack.kafka, stack.topics.publishes)
    if report := await differences(Broker("SluiceMQ", (gw1.port, gw2.port), partitions, TIMEOUT), seeds):
        pytest.fail(report, pytrace=False)


@pytest.mark.roles("combined+edge")
async def test_scenarios_end_as_on_mosquitto(scenarios, start_mosquitto, stack, gw1, gw2):
    reference = start_mosquitto("Mosquitto")
    namespace = scenarios[SCENARIOS.index("applications_leaving_a_share")].namespace
    share_topic = KafkaTopics().of_application_share(jobs_topic(namespace))
    create_topics(stack.kafka, [share_topic], replication=1)
    await_leaders(stack.kafka, [share_topic])
    partitions = partition_count(stack.kafka, stack.topics.publishes)
    await check_scripts(scenarios, reference, Broker("SluiceMQ", (gw1.port, gw2.port), partitions, TIMEOUT))


@pytest.mark.long
async def test_scenarios_have_one_outcome_on_mosquitto(scenarios, start_mosquitto):
    await check_scripts(scenarios, start_mosquitto("Mosquitto"), start_mosquitto("Second"))


@pytest.mark.long
@for_each_batch
async def test_scripts_have_one_outcome_on_mosquitto(differences, start_mosquitto, seeds):
    if report := await differences(start_mosquitto("Second"), seeds):
        pytest.fail(report, pytrace=False)


@pytest.mark.parametrize(
    ("setting", "symptom"),
    [
        ("queue_qos0_messages true", "at QoS 0\n    Mosquitto: []\n    Altered: [Publish("),
        ("upgrade_outgoing_qos true", "Mosquitto: []\n    Altered: [Publish("),
    ],
    ids=["surplus message", "wrong QoS"],
)
async def test_a_broker_that_behaves_differently_is_reported(differences, start_mosquitto, setting, symptom):
    report = await differences(start_mosquitto("Altered", setting), range(6))
    assert report.startswith("Seed ")
    assert symptom in report


async def test_a_missing_message_is_reported(start_mosquitto):
    packets = Connect("c"), Publish("test/t/a", b"too long")
    lossy = replace(start_mosquitto("Lossy", "message_size_limit 4"), step_timeout=1)
    report = await find_difference(
        Script(7, "test", [Step("c", packets, 0)]), start_mosquitto("Mosquitto"), lossy
    )
    assert report.startswith("Seed 7 differs")
    assert "timed out on Lossy" in report
