"""Classifies the failure of a query. Spark reports a task's exception as text only."""

import re
from dataclasses import dataclass

from sluicemq.router_steps.columns.fences import FENCED
from sluicemq.telemetry.spark_job import is_out_of_memory, with_remedy

_FENCED = re.compile(rf"{FENCED} \d+:\d+")
_MISSING_TOPIC = re.compile(r"Topic (\S+) not present in metadata after")
_EXPIRED = re.compile(r"Expiring \d+ record\(s\) for (\S+)-\d+:")
_TOO_LARGE = re.compile(r"RecordTooLargeException|RecordBatchTooLargeException")
_PYTHON_ERROR = re.compile(r'^( *)  File ".*\n(?:\1 .*\n)*\1(\S.*)', re.M)
"""The frames of a traceback, and the exception after them."""
_OWN_ERROR = re.compile(r"^(?:routing|sluicemq\.\w+)\.errors\.\w+: ")
_SUMMARY_CHARACTERS = 2_000
"""Enough for a cause and its remedy; Spark can put a whole plan on one line."""


@dataclass(frozen=True)
class Failure:
    """Why a query ended."""

    text: str
    """The message, stack trace and causes."""

    @classmethod
    def of(cls, error: Exception) -> Failure:
        """Collect the text of an exception, with the JVM's stack trace if PySpark captured one."""
        return cls(f"{error}\n{getattr(error, '_stackTrace', None) or ''}")

    @property
    def suspects(self) -> frozenset[str]:
        """Kafka topics that could not be written to, which may be because they do not exist."""
        return frozenset(_MISSING_TOPIC.findall(self.text) + _EXPIRED.findall(self.text))

    @property
    def is_too_large(self) -> bool:
        """Whether a record was too large for Kafka."""
        return _TOO_LARGE.search(self.text) is not None

    @property
    def is_out_of_memory(self) -> bool:
        """Whether the heap of the driver or an executor was too small."""
        return is_out_of_memory(self.text)

    @property
    def is_buffer_full(self) -> bool:
        """Whether the producer gave up waiting for Kafka to take its earlier records."""
        return "BufferExhaustedException" in self.text

    @property
    def is_fenced(self) -> bool:
        """Whether the query stopped at a fence. A new plan passes it."""
        return _FENCED.search(self.text) is not None

    @property
    def summary(self) -> str:
        """The innermost cause in one line, with its remedy if one is known."""
        # The JVM's innermost cause for a Python worker only says that a traceback follows.
        causes = (
            [error for _, error in _PYTHON_ERROR.findall(self.text)]
            or re.findall(r"^Caused by:(.*)", self.text, re.M)
            or self.text.strip().splitlines()[:1]
            or ["no reason given"]
        )
        return with_remedy(_OWN_ERROR.sub("", causes[-1].strip())[:_SUMMARY_CHARACTERS], self.text)
