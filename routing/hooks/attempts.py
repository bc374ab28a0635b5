"""Evaluates a hook's expressions so that no message can fail the query (I18).

No list of the functions that can throw is complete, so every expression runs inside `Attempt.java`. Spark's own Java
compiler builds that class when hooks are first used; a deployment needs neither a JDK nor another jar.
"""

import zipfile
from functools import lru_cache
from importlib import resources
from pathlib import Path
from typing import Any

from pyspark import SparkContext, SparkFiles
from pyspark.sql import Column, SparkSession
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from routing.hooks.analysis import column, expression_of

_CLASS = "sluicemq.Attempt"


def attempt(spark: SparkSession, value: Column, where: Column) -> Column:
    """A struct of `value` and `error`, the name of what evaluating it threw; null for rows that fail `where`.

    The condition also keeps Spark from evaluating a repeated subexpression ahead of the attempt.
    """
    context: Any = spark.sparkContext
    arguments = context._gateway.new_array(context._jvm.java.lang.Object, 1)
    arguments[0] = expression_of(spark, value)
    return F.when(where, column(spark, _constructor(context).newInstance(arguments)))


def value_of(attempted: Column) -> Column:
    """The value of an earlier attempt, for use inside another, which fails with the same error if it needs it."""
    return F.when(attempted["error"].isNull(), attempted["value"]).otherwise(
        F.raise_error(attempted["error"])
    )


@lru_cache(maxsize=1)
def _constructor(context: SparkContext) -> Any:
    """Compile the class for the driver, and send it to the executors."""
    jvm: Any = context._jvm
    compiler = jvm.org.codehaus.janino.SimpleCompiler()
    compiler.cook(resources.files(__package__).joinpath("Attempt.java").read_text())
    jar = Path(SparkFiles.getRootDirectory(), "sluicemq-hooks.jar")
    with zipfile.ZipFile(jar, "w") as archive:
        archive.writestr(f"{_CLASS.replace('.', '/')}.class", bytes(compiler.getBytecodes()[_CLASS]))
    context._jsc.addJar(str(jar))
    return compiler.getClassLoader().loadClass(_CLASS).getConstructors()[0]
