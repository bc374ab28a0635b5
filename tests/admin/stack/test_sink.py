"""The stack restarts the store and the sinks without losing data."""

from contextlib import closing
from pathlib import Path

import pyarrow.dataset as ds  # type: ignore[import-untyped]
import pytest
from paho.mqtt import publish

from admin.errors import UsageError
from admin.stack.data_folder import locked_data_folder
from admin.stack.embedded import Stack, StackOptions, embedded_stack
from admin.stack.jars import delta_jars
from admin.stack.sink import Sinks, check_stores, sink_part
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.formats.archive import ArchiveFormat
from sluicemq.stores import open_store
from sluicemq.stores.historical import StatisticsStore
from sluicemq.stores.messages import MessageRange, MessageStore
from sluicemq.stores.schemas import SESSIONS
from tests.admin.upgrade.old_databases import old_database
from tests.sinks.log import Log
from tests.sluicemq.stores.servers import eventually

pytestmark = pytest.mark.integration


def archived(place: Path) -> list[bytes]:
    """The payloads on t/1 in an archive that nobody compacts meanwhile; gateways' own messages are there too."""
    if not any(place.glob("date=*/hour=*/*.parquet")):
        return []
    found = ds.dataset(place, format="parquet", partitioning="hive")
    table = found.to_table(columns=["value"], filter=ds.field("key") == b"t/1")
    return sorted(table.column("value").to_pylist())


def kept(store: MessageStore) -> list[bytes]:
    return sorted(each.payload for each in store.find(MessageRange("t/#")))


def publish_all(stack: Stack, payloads: list[bytes]) -> None:
    [address] = stack.mqtt
    messages = [{"topic": "t/1", "payload": payload, "qos": 1} for payload in payloads]
    publish.multiple(messages, address.host, address.port)  # type: ignore[arg-type]


@pytest.mark.long
@pytest.mark.timeout(600)
def test_store_and_sinks_restart_after_a_kill(tmp_path: Path) -> None:
    archive, messages = tmp_path / "archive", f"sqlite:///{tmp_path / 'messages.db'}"
    options = StackOptions(
        tmp_path,
        gateways=1,
        persistence=True,
        archive=str(archive),
        message_store=messages,
        statistics=True,
        gateway_settings={"SLUICEMQ_HISTORICAL_INTERVAL_SEC": "1"},
    )
    with embedded_stack(options) as stack:
        assert stack.store is not None
        log = Log(stack.kafka, KafkaTopics(), partitions=0)
        offsets = log.messages("c", 2)
        payloads = []
        for part in ("valkey", "sink"):
            payloads += [f"{part} {number}".encode() for number in range(10)]
            publish_all(stack, payloads[-10:])
            stack.wait_ready("sink")
            before = stack.kill(part)
            stack.wait_restarted(part, before)
            offsets += log.messages("c", 2)
        log.acked("c", offsets.pop(1))
        with closing(open_store(stack.store)) as store:
            partition = log.partition_of("c")
            eventually(lambda: [each.offset for each in store.backlog(partition, "c").messages] == offsets)
        eventually(lambda: archived(archive) == sorted(payloads))
        with closing(MessageStore(messages)) as message_store:
            eventually(lambda: kept(message_store) == sorted(payloads))
        assert stack.statistics == f"sqlite:///{tmp_path / 'statistics.db'}"
        with closing(StatisticsStore(stack.statistics)) as statistics:
            eventually(lambda: statistics.nodes() == ["gw1"])


@pytest.mark.long_repeats
@pytest.mark.parametrize("url", ["mongodb://there", "redis://127.0.0.1:1"])
@pytest.mark.parametrize("option", ["store", "message_store", "statistics_store"])
def test_an_unusable_store_is_rejected_before_startup(tmp_path: Path, option: str, url: str) -> None:
    with (
        pytest.raises(UsageError, match="The sink could not use that store"),
        embedded_stack(StackOptions(tmp_path, **{option: url})),  # type: ignore[arg-type]
    ):
        pass
    assert not (tmp_path / "logs").exists()  # Nothing was started.


def test_task_slots_depend_on_the_enabled_sinks() -> None:
    assert not Sinks()
    assert Sinks(store="redis://there", statistics="sqlite:///there").slots == 1
    assert Sinks(archive="there").slots == 2


def test_delta_jars_are_only_used_for_delta_archives(tmp_path: Path) -> None:
    with locked_data_folder(tmp_path) as data:
        parquet, delta = (
            sink_part(data, "k:1", Sinks(archive="there", archive_format=form)).command
            for form in ArchiveFormat
        )
    names = [path.name for path in delta_jars()]
    assert any(name.startswith("delta-spark") for name in names)
    assert not any(name in word for name in names for word in parquet)
    assert all(any(name in word for word in delta) for name in names)
    assert delta[-4:] == ["--archive", "there", "--archive-format", "delta"]


def test_the_archives_limits_reach_the_job(tmp_path: Path) -> None:
    with locked_data_folder(tmp_path) as data:
        part = sink_part(data, "k:1", Sinks(archive="there", archive_filters=("#",), archive_keep_days=3))
    assert part.command[-2:] == ["--archive-topic-filter=#", "--archive-keep-days=3"]


def test_the_message_stores_filters_reach_the_job(tmp_path: Path) -> None:
    with locked_data_folder(tmp_path) as data:
        part = sink_part(data, "k:1", Sinks(message_store="there", message_store_filters=("#",)))
    assert part.command[-1] == "--message-store-topic-filter=#"


def test_a_store_of_an_earlier_release_is_left_to_the_upgrade(tmp_path: Path) -> None:
    with old_database(url := f"sqlite:///{tmp_path}/store.db", SESSIONS, "0001"):
        pass
    with pytest.raises(UsageError, match="must begin with"):  # the next one is still checked
        check_stores(url, "redis://unused", None)
