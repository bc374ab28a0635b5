"""Writes archive files to a staging directory, then moves them into place."""

import uuid
from collections.abc import Iterable

from pyspark.sql import DataFrame

from sinks.archive.commits import STAGING, DataFile
from sinks.archive.folder import Folder
from sluicemq.formats.archive import PARTITION_COLUMNS


def write_staged(records: DataFrame, folder: Folder) -> list[tuple[str, DataFile]]:
    """Stage records; returns each file's staging path and its final `DataFile`."""
    stage = f"{STAGING}/{uuid.uuid4().hex}"
    (
        records.write.partitionBy(*PARTITION_COLUMNS)
        # The archive's commit replaces the _SUCCESS marker.
        .option("mapreduce.fileoutputcommitter.marksuccessfuljobs", "false")
        # Each task moves its own files. Partial output is harmless, since readers ignore this directory.
        .option("mapreduce.fileoutputcommitter.algorithm.version", "2")
        .parquet(folder.absolute(stage))
    )
    staged = [
        (found.path, DataFile(found.path[len(stage) + 1 :], found.size, found.modified_ms))
        for found in folder.list(stage)
        if found.path.endswith(".parquet")
    ]
    if not staged:
        folder.delete(stage)
    return staged


def move_staged(staged: Iterable[tuple[str, DataFile]], folder: Folder) -> None:
    """Move staged files into place. Spark gives them unique names."""
    stage = ""
    for path, file in staged:
        folder.move(path, file.path)
        stage = "/".join(path.split("/")[:2])
    if stage:
        folder.delete(stage)
