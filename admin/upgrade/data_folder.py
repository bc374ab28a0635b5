"""What the data folder of an earlier release's `sluicemq up` lacks, or has in another place."""

from pathlib import Path

from admin.stack.data_folder import DataFolder
from sluicemq.formats.message_topics import DEFAULT_PREFIX


def add_binding(data: DataFolder) -> None:
    """Release 9f661f1 wrote no `cluster.json`, because it had only its embedded broker and the default prefix."""
    if data.has_run and not data.binding.exists():
        data.bind(None, DEFAULT_PREFIX)


def router_checkpoint(data: DataFolder) -> Path:
    """Where the router of release 9f661f1 kept its position."""
    return data.router / "checkpoint"
