"""Builds an expression once. Each `Column` costs several calls to the JVM, and a generation needs hundreds."""

from __future__ import annotations

from collections.abc import Callable
from functools import lru_cache, wraps
from typing import Any, ParamSpec, TypeVar

from pyspark import SparkContext

_Arguments = ParamSpec("_Arguments")
_Columns = TypeVar("_Columns")


def built_once(build: Callable[_Arguments, _Columns]) -> Callable[_Arguments, _Columns]:
    """Cache a function of hashable arguments whose columns refer to no DataFrame, for as long as their JVM runs."""

    @lru_cache(maxsize=4)
    def in_jvm(_gateway: object, *args: Any, **kwargs: Any) -> _Columns:
        return build(*args, **kwargs)

    @wraps(build)
    def cached(*args: _Arguments.args, **kwargs: _Arguments.kwargs) -> _Columns:
        return in_jvm(SparkContext._gateway, *args, **kwargs)  # type: ignore[arg-type]

    return cached
