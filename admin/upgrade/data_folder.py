"""What the data folder of release 9f661f1's `sluicemq up` lacks, or has in another place."""

import json
from pathlib import Path

from admin.durable_files import write_durably
from sluicemq.formats.message_topics import DEFAULT_PREFIX


def add_binding(folder: Path) -> None:
    """It wrote no `cluster.json`, because it had only its embedded broker and the default prefix."""
    binding = folder / "cluster.json"
    has_run = (folder / "kafka").exists() or (folder / "router").exists()
    if has_run and not binding.exists():
        write_durably(binding, json.dumps({"cluster_id": None, "topic_prefix": DEFAULT_PREFIX}))


def router_checkpoint(folder: Path) -> Path:
    """Where its router kept its position."""
    return folder / "router" / "checkpoint"
