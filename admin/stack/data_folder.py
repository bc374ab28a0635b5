"""The layout and lock of an embedded stack's data folder, which only its owner can enter.

DIR/lock           held while a stack runs on DIR; contains the supervisor's process id
DIR/cluster.json   the Kafka cluster and topic prefix that the stored offsets refer to
DIR/version        the version to which all data here has been upgraded
DIR/ballast        space that a start on a full disk frees
DIR/logs/          one file per component
DIR/kafka/         the broker's data and settings
DIR/router/        the router's caches and scratch space; router2/ and so on for further routers
DIR/sink/          the sinks' scratch space
DIR/integrations/  the checkpoint and scratch space of the Kafka integrations
DIR/spark/         the Spark cluster's folders, if the stack has one
DIR/valkey/        the embedded store's data
DIR/identity.db    the default identity database: users, credentials and blocked clients
DIR/statistics.db  the history of the gateways' counters
"""

import json
import logging
import os
import stat
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

lazy import filelock

from admin.durable_files import sync_folder, write_durably
from admin.errors import AdminError, UsageError
from sluicemq.contracts.cluster_version import VERSION

log = logging.getLogger(__name__)

KAFKA_FOLDER = "kafka"
SECONDS_TO_CLEAR = 10.0
"""How long to wait for the lock of a killed supervisor, whose reaper holds it until all components have exited."""


@dataclass(frozen=True)
class DataFolder:
    """A data folder locked by this process."""

    path: Path
    lock: int
    """The lock's file descriptor. A child that inherits it keeps the folder locked."""

    @property
    def kafka(self) -> Path:
        """The Kafka broker's folder."""
        return self.path / KAFKA_FOLDER

    @property
    def binding(self) -> Path:
        """The file that names the Kafka cluster and topic prefix."""
        return self.path / "cluster.json"

    @property
    def ballast(self) -> Path:
        """A file without content of value."""
        return self.path / "ballast"

    @property
    def version(self) -> Path:
        """The file that `is_current` reads."""
        return self.path / "version"

    @property
    def router(self) -> Path:
        """The first router's folder."""
        return self.path / "router"

    @property
    def sink_scratch(self) -> Path:
        """The sinks' scratch space, which a new run does not need: each sink stores its offsets with its output."""
        return self.path / "sink" / "scratch"

    @property
    def integrations(self) -> Path:
        """The integrations' folder, which exists once a run has had any."""
        return self.path / "integrations"

    @property
    def spark(self) -> Path:
        """The Spark cluster's folder, which a new run does not need."""
        return self.path / "spark"

    @property
    def valkey(self) -> Path:
        """The embedded store's folder."""
        return self.path / "valkey"

    @property
    def statistics(self) -> str:
        """URL of the embedded statistics store."""
        return f"sqlite:///{self.path / 'statistics.db'}"

    @property
    def identity(self) -> str:
        """URL of the embedded identity database."""
        return f"sqlite:///{self.path / 'identity.db'}"

    @property
    def logs(self) -> Path:
        """The components' log files."""
        return self.path / "logs"

    @property
    def has_run(self) -> bool:
        """Whether a stack has got far enough to store anything here."""
        return self.kafka.exists() or self.router.exists()

    @property
    def is_current(self) -> bool:
        """Whether what it holds is known to need no upgrade."""
        return self.version.exists() and self.version.read_text() == str(VERSION)

    def note_current(self) -> None:
        """Call it for a new folder, and once all that it holds has been upgraded."""
        if not self.is_current:
            sync_folder(self.path)  # the stores sync their upgraded data only later
            write_durably(self.version, str(VERSION))

    def bind(self, cluster_id: str | None, prefix: str) -> None:
        """Write `binding`. The id is None for the embedded broker."""
        write_durably(self.binding, json.dumps({"cluster_id": cluster_id, "topic_prefix": prefix}))


@contextmanager
def locked_data_folder(path: Path) -> Iterator[DataFolder]:
    """Create the folder if needed, make it private, and lock it until the block exits.

    Raises:
        UsageError: It cannot be created or written, or all users share it.
        AdminError: Another stack is using it.
    """
    path = path.absolute()
    try:
        path.mkdir(stat.S_IRWXU, parents=True, exist_ok=True)
        _make_private(path)
        lock = os.open(path / "lock", os.O_RDWR | os.O_CREAT, 0o644)
    except OSError as error:
        raise UsageError(
            f"Cannot write to the data folder {path} ({error.strerror}): give another one."
        ) from error
    try:
        _acquire(lock, path)
        with suppress(OSError):  # on a full disk
            os.ftruncate(lock, 0)
            os.pwrite(lock, f"{os.getpid()}\n".encode(), 0)
        yield DataFolder(path, lock)
    finally:
        # A reaper that is still running holds the lock through its own copy of the descriptor.
        os.close(lock)


def _make_private(path: Path) -> None:
    """Kafka and Valkey create their files readable by all, so the folder has to keep other users out."""
    mode = path.stat().st_mode
    if mode & stat.S_ISVTX:  # such as /tmp, which root could take from everybody else
        raise UsageError(f"The data folder {path} is shared by all users: give a new folder inside it.")
    if mode & (stat.S_IRWXG | stat.S_IRWXO):
        try:
            path.chmod(mode & stat.S_IRWXU)
        except PermissionError:  # a mounted volume that belongs to somebody else
            log.warning(
                "Cannot make the data folder %s private: give a new folder inside it",
                path,
            )


def _acquire(lock: int, path: Path) -> None:
    """Lock a descriptor: a `FileLock` would unlock at its end, while the reaper still needs the lock."""
    deadline = time.monotonic() + SECONDS_TO_CLEAR
    while not filelock.lock_descriptor(lock, blocking=False):
        owner = os.pread(lock, 32, 0).decode().strip()
        if _is_alive(owner) or time.monotonic() > deadline:
            raise AdminError(
                f"A stack already runs on {path} (process {owner or 'unknown'}): stop it, or give another folder."
            )
        time.sleep(0.05)


def _is_alive(process: str) -> bool:
    try:
        os.kill(int(process), 0)
    except ValueError, ProcessLookupError:
        return False
    except PermissionError:
        return True
    return True
