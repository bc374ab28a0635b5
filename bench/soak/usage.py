"""What the processes and scratch folders of `sluicemq up` use at one moment."""

import os
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path

import psutil

from bench.jvm import collect_garbage, memory_areas
from bench.processes import name_of
from bench.soak.samples import Usage

_MIB = 2**20


def process_usage(pid: int) -> Usage:
    """The usage of `sluicemq up` and its descendants. A component's Python workers are summed."""
    usage: defaultdict[str, Counter[str]] = defaultdict(Counter)
    for name, process in _named_processes(pid):
        with suppress(psutil.Error):  # it has ended meanwhile
            counts = {"threads": process.num_threads(), "open files": process.num_fds()}
            usage[name].update({"resident": process.memory_info().rss / _MIB, **counts})
            if name.endswith(" JVM"):
                usage[name].update(_jvm_usage(process.pid))
    return {
        name: {what: round(value, 2) for what, value in measured.items()} for name, measured in usage.items()
    }


def collected_usage(pid: int) -> Usage:
    """Force a full collection in each JVM, and return what remains. Needs a JDK."""
    jvms = [(name, process.pid) for name, process in _named_processes(pid) if name.endswith(" JVM")]
    return {name: _jvm_usage(jvm) for name, jvm in jvms if collect_garbage(jvm)}


def folder_usage(folders: Mapping[str, Path]) -> Usage:
    """Each folder's size, and its number of files and subfolders."""
    usage: Usage = {}
    for name, folder in folders.items():
        size = count = 0
        for parent, subfolders, files in os.walk(folder):
            count += len(subfolders) + len(files)
            for file in files:
                with suppress(FileNotFoundError):
                    size += Path(parent, file).lstat().st_size
        usage[name] = {"size": round(size / _MIB, 3), "files": count}
    return usage


def disk_space(folder: Path) -> float:
    """The MiB that its files take. Kafka's indexes are sparse, so their sizes would say little."""
    blocks = 0
    for parent, _, files in os.walk(folder):
        for file in files:
            with suppress(FileNotFoundError):
                blocks += Path(parent, file).lstat().st_blocks
    return round(512 * blocks / _MIB, 3)


def _jvm_usage(pid: int) -> dict[str, float]:
    return {area: size / _MIB for area, size in memory_areas(pid).items()}


def _named_processes(pid: int) -> Iterator[tuple[str, psutil.Process]]:
    root = psutil.Process(pid)
    yield "sluicemq up", root
    for child in root.children():
        with suppress(psutil.Error):
            component, is_jvm = _component(child), child.name() == "java"
            yield f"{component} JVM" if is_jvm else component, child
            for process in child.children(recursive=True):
                with suppress(psutil.Error):
                    # A process that the JVM has forked has the JVM's command line until it executes its own.
                    is_driver = is_jvm and process.name() != "java" and _component(process) == component
                    yield f"{component} {'driver' if is_driver else 'workers'}", process


def _component(process: psutil.Process) -> str:
    words: list[str] = process.cmdline()
    if "--node" in words:
        return words[words.index("--node") + 1]
    if words[1:3] == ["-m", "sluicemq"]:
        return words[3]
    return name_of(process.pid).rpartition(" ")[0].removesuffix(" JVM")
