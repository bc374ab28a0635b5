"""Makes an operator yield one row at a time (I24).

Spark's generated code buffers all rows that one input row yields, each with a copy of the payload. An operator is left
out of that code if one of its expressions can only be interpreted. So every operator that multiplies rows must have
one: the generators of rules and of candidates, and the join. tests/routing/test_fan_out.py runs out of memory when a
release of Spark generates code for it.
"""

from pyspark.sql import Column
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias


def interpreted(array: Column) -> Column:
    """The same array, by a function for which Spark generates no code."""
    return F.array_sort(array, lambda _left, _right: F.lit(0))


def row_by_row(name: str) -> Column:
    """An array column as the argument of a generator. The interpreted function runs only if that is empty."""
    rows = F.col(name)
    return F.when(F.size(rows) > 0, rows).otherwise(interpreted(rows))
