"""Reads a batch's Kafka offsets from Spark's offset log."""

from __future__ import annotations

import json
from pathlib import Path

from sinks.errors import BatchFailedError


def batch_ends(checkpoint: str, batch_id: int, topic: str) -> dict[int, int]:
    """A batch's exclusive end offset in each partition.

    The rows cannot provide it: a batch may be empty or end with probes, which are not archived.

    Args:
        checkpoint: The query's local checkpoint directory.
        batch_id: The id passed to `foreachBatch`.
        topic: The Kafka topic.

    Raises:
        BatchFailedError: The offset log entry is missing or malformed.
    """
    try:
        # A version, then the query's metadata, then a line for each source: there is one.
        source = (Path(checkpoint) / "offsets" / str(batch_id)).read_text().splitlines()[2]
        return {int(partition): end for partition, end in json.loads(source)[topic].items()}
    except (OSError, IndexError, KeyError, ValueError) as error:
        raise BatchFailedError(
            f"cannot read the offsets of batch {batch_id} from Spark's checkpoint: {error}"
        ) from None
