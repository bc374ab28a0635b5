"""Which processes a stack runs for an integrations file, and what it checks first."""

from itertools import pairwise
from pathlib import Path

import pytest

from admin.stack.data_folder import DataFolder
from admin.stack.embedded import StackOptions, embedded_stack
from admin.stack.gateway import MqttAddress
from admin.stack.integrations import StackIntegrations
from sluicemq.configuration.errors import ConfigurationError

WEBHOOK = '[webhook.alarms]\nfilters = "a/#"\nurl = "https://127.0.0.1/in"\n'
GATEWAYS = [MqttAddress("gw1", "0.0.0.0", 1), MqttAddress("edge1", "127.0.0.2", 2)]  # noqa: S104


def parts_for(folder, text):
    (folder / "file.toml").write_text(text)
    return StackIntegrations(folder / "file.toml").parts(DataFolder(folder, -1), "127.0.0.1:3", GATEWAYS)


def values_of(part, flag):
    return [value for word, value in pairwise(part.command) if word == flag]


@pytest.mark.parametrize(
    ("broker", "urls"),
    [('username = "u"', ["mqtt://127.0.0.1:1", "mqtt://127.0.0.2:2"]), ('url = "mqtt://127.0.0.1"', [])],
)
def test_the_worker_uses_the_gateways_unless_the_file_has_a_url(tmp_path, broker, urls):
    [worker] = parts_for(tmp_path, f"{WEBHOOK}[broker]\n{broker}")
    assert values_of(worker, "--broker") == urls
    assert "--no-kafka-job" in worker.command


@pytest.mark.parametrize(
    ("line", "cause"),
    [
        ("batchsize = 2", "webhook.alarms.batchsize: unknown key"),
        ('headers.Authorization = { env = "NO_SUCH_TOKEN" }', "NO_SUCH_TOKEN is not set"),
        ('ca_file = "lost.pem"', "lost.pem"),
    ],
)
def test_a_mistake_in_the_file_starts_nothing(tmp_path, line, cause):
    (tmp_path / "file.toml").write_text(WEBHOOK + line)
    options = StackOptions(tmp_path / "data", integrations=tmp_path / "file.toml")
    with pytest.raises(ConfigurationError, match=cause), embedded_stack(options):
        pass
    assert not options.data.exists()


@pytest.mark.parametrize(("more", "others"), [("", []), (WEBHOOK, ["integrations"])])
def test_a_kafka_table_adds_the_job_with_a_lasting_checkpoint(tmp_path, more, others):
    text = f'{more}[to_kafka.copy]\nfilter = "#"\ntopic = "copy"'
    *parts, job = parts_for(tmp_path, text)
    assert [part.name for part in parts] == others
    [checkpoint] = map(Path, values_of(job, "--checkpoint"))
    assert checkpoint.is_relative_to(tmp_path)
    checkpoint.mkdir()
    parts_for(tmp_path, text)
    assert checkpoint.exists()
