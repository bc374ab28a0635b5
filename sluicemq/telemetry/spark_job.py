"""How the router and the sinks tell why Spark cannot work. `spark` is a session with a JVM."""

import re
from typing import Any

MORE_MEMORY = (
    "raise spark.driver.memory and spark.executor.memory (docs/troubleshooting.md#spark-lacks-memory)"
)
JVM_GONE = (
    f"its Spark JVM is gone; start it again. If its log or the kernel's shows a lack of memory, {MORE_MEMORY}"
)
NO_CONNECTOR = (
    "Spark has no Kafka connector: add `--properties-file spark-defaults.conf` to spark-submit, or use"
    " `sluicemq submit`"
)
REPORT_FATAL_ERRORS: dict[str, str | int | float | bool | None] = {"spark.executor.killOnFatalError.depth": 0}
"""A task without memory then fails its query. By default it ends its JVM, in local mode before the job can say why."""

_OUT_OF_MEMORY = re.compile(
    r"OutOfMemoryError|Not enough memory to build|[Cc]an't acquire \d+ bytes memory|OOMKilled|code:? 52\b"
)
"""52 is the exit code of an executor without memory."""
_UNLOGGED = (
    # Also when a query is stopped, as at each rollover.
    r"Aborting task",
    r"Abort(ing|ed) commit for partition",
    r"Data source write support .* (is aborting|aborted)",
    # A query's failure, which the job logs in one line. Spark would repeat it over hundreds.
    r"Exception in task",
    r"(\[[^]]*\] )*Task \d+ in stage \S+ failed",
    r"Query .* terminated with error",
)


def log_spark_errors(spark: Any) -> None:
    """Let Spark log its errors, except those that the job reports itself. A verbose `spark.log.level` shows all."""
    if spark.conf.get("spark.log.level", "").upper() in ("INFO", "DEBUG", "TRACE", "ALL"):
        return

    def log4j(name: str) -> Any:
        return getattr(spark._jvm, f"org.apache.logging.log4j.{name}")

    spark.sparkContext.setLogLevel("ERROR")
    result = log4j("core.Filter$Result")
    pattern = f"(?s)({'|'.join(_UNLOGGED)}).*"
    unlogged = log4j("core.filter.RegexFilter").createFilter(
        pattern, None, False, result.DENY, result.NEUTRAL
    )
    log4j("LogManager").getRootLogger().get().addFilter(unlogged)


def has_kafka_connector(spark: Any) -> bool:
    """Whether the driver can load the Kafka source."""
    classes = getattr(spark._jvm, "org.apache.spark.util.Utils")
    return bool(classes.classIsLoadable("org.apache.spark.sql.kafka010.KafkaSourceProvider"))


def is_out_of_memory(error: str) -> bool:
    """Whether the text of an error says that the driver or an executor had too little memory."""
    return _OUT_OF_MEMORY.search(error) is not None


def with_remedy(cause: str, error: str) -> str:
    """The one-line cause of an error, with the remedy if its whole text shows one."""
    if is_out_of_memory(error) and MORE_MEMORY not in cause:
        return f"Spark has run out of memory: {MORE_MEMORY}. {cause}"
    return cause
