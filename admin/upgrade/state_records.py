"""Deletes the records of `tbmq.sys.state` that no component reads any longer.

The other reports stay, because they list the nodes and prove that a sink has run. They only lack newer fields.
"""

from contextlib import suppress

from admin.formatting import counted
from admin.upgrade.context import Cluster, Progress
from admin.upgrade.router_position import ROUTER_REPORT
from sluicemq.contracts import typed_json
from sluicemq.contracts.cluster_settings import KEY_PREFIX, RecordedSetting
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_io.settings_log import SettingsLog

_FORMAT_SETTINGS = ("format-2", "format-3")


def delete_unused_records(cluster: Cluster, progress: Progress) -> None:
    """The router's report without an id, and the settings that allowed each format."""
    unused = [key for key, value in cluster.read_states().items() if _is_unused(key, value)]
    if unused:
        SettingsLog(cluster.kafka, cluster.topics).append((key, None) for key in unused)
        progress(f"Deleted {counted(len(unused), 'record')}")


def _is_unused(key: bytes, value: bytes) -> bool:
    if key.startswith(KEY_PREFIX):
        with suppress(RecordError):
            return typed_json.load(RecordedSetting, value, "a recorded setting").name in _FORMAT_SETTINGS
    return key == ROUTER_REPORT
