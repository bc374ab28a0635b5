"""Builds an expression once. Each `Column` costs several calls to the JVM, and a generation needs hundreds."""

from collections.abc import Callable
from functools import lru_cache, wraps
from typing import Any

from pyspark import SparkContext


def built_once[**Arguments, Columns](build: Callable[Arguments, Columns]) -> Callable[Arguments, Columns]:
    """Cache a function of hashable arguments whose columns refer to no DataFrame, for as long as their JVM runs."""

    @lru_cache(maxsize=4)
    def in_jvm(_gateway: object, *args: Any, **kwargs: Any) -> Columns:
        return build(*args, **kwargs)

    @wraps(build)
    def cached(*args: Arguments.args, **kwargs: Arguments.kwargs) -> Columns:
        return in_jvm(SparkContext._gateway, *args, **kwargs)  # type: ignore[arg-type]

    return cached
