"""Moves the position of a router of release 9f661f1 from its checkpoint folder to `tbmq.sys.router`."""

import json
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

from admin.errors import AdminError
from admin.upgrade.context import Cluster, Progress
from sluicemq.contracts import typed_json
from sluicemq.contracts.router_record import KEY, POSITIONS, PositionRecord
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.writing import Writer

ROUTER_REPORT = b"router"
"""The key in `tbmq.sys.state` of that release's one router. Up to 0.6.0, the active router also used it."""

type _Offsets = Mapping[str, int]


def move_position(cluster: Cluster, progress: Progress) -> None:
    """Without a position, the router would route the whole log again. The folder stays unchanged."""
    topics = cluster.topics
    offsets = Offsets(cluster.kafka)
    if offsets.end(topics.router, POSITIONS):
        return
    folder = cluster.router_checkpoint
    if folder is None:
        if _has_routed_without_standbys(cluster):
            raise AdminError(
                "This cluster's router has its position in its --checkpoint folder: run the upgrade with"
                " --router-checkpoint FOLDER. If that is lost, give an empty folder to route the whole log again."
            )
        return
    position = position_on_disk(folder, topics.publishes)
    if position is None:
        progress(f"{folder} has no position, so the router will route {topics.publishes} from its start")
        return
    ends = offsets.ends(topics.publishes)
    for partition, offset in (position.offsets or {}).items():
        if not partition.isdecimal() or offset > ends.get(int(partition), -1):
            raise AdminError(
                f"The checkpoint {folder} does not match Kafka: partition {partition} of {topics.publishes} has no"
                f" offset {offset}. Check --kafka and --router-checkpoint."
            )
    Writer(cluster.kafka).write(topics.router, KEY, typed_json.dump(position), partition=POSITIONS)
    progress(f"Moved the position in {folder} to {topics.router}")


def position_on_disk(folder: Path, topic: str) -> PositionRecord | None:
    """Where its last generation began, advanced to that generation's last commit. Raises `AdminError`."""
    file = folder / "generation.json"
    try:
        began = typed_json.load(PositionRecord, file.read_bytes(), "the position")
    except FileNotFoundError:
        return None
    except (OSError, RecordError) as error:
        raise AdminError(
            f"Cannot read {file} ({error}): restore it from a backup, or remove it to route the whole log again."
        ) from None
    position = replace(began, quarantine=_quarantine(folder / "quarantine.json"))
    committed = _committed_offsets(folder / str(began.number), topic)
    if not committed:
        return position
    offsets = _advanced(began.offsets or {}, committed)
    backlogs = {name: _advanced(start, committed) for name, start in began.resumed.items()}
    unfinished = {name: start for name, start in backlogs.items() if start != offsets}
    return replace(position, offsets=offsets, resumed=unfinished)


def _advanced(offsets: _Offsets, committed: _Offsets) -> _Offsets:
    return {**offsets, **{number: max(at, offsets.get(number, at)) for number, at in committed.items()}}


def _committed_offsets(checkpoint: Path, topic: str) -> _Offsets:
    """Empty if Spark has committed no batch, or its file is damaged. The router then only repeats more."""
    commits = [int(path.name) for path in checkpoint.glob("commits/*") if path.name.isdecimal()]
    try:
        last_line = (checkpoint / "offsets" / str(max(commits))).read_text().splitlines()[-1]
        return {partition: int(offset) for partition, offset in json.loads(last_line)[topic].items()}
    except OSError, ValueError, LookupError, TypeError, AttributeError:
        return {}


def _quarantine(file: Path) -> tuple[str, ...]:
    try:
        return tuple(sorted(map(str, json.loads(file.read_bytes()))))
    except OSError, ValueError, TypeError:
        return ()  # it only saves one failed query


def _has_routed_without_standbys(cluster: Cluster) -> bool:
    keys = cluster.read_states().keys()
    return ROUTER_REPORT in keys and not any(key.startswith(ROUTER_REPORT + b"/") for key in keys)
