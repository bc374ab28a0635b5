"""MQTT as a Spark source and sink (docs/spark.md).

    import sluicemq.spark as mqtt

    spark = mqtt.session()
    readings = mqtt.read(spark, "sensors/+device/temp", kafka="localhost:9092", schema="celsius double")

Every function that reaches Kafka takes the arguments of `Cluster`.
"""

from importlib.util import find_spec
from typing import TYPE_CHECKING

if find_spec("pyspark") is None:
    raise ModuleNotFoundError("sluicemq.spark needs PySpark: pip install 'sluicemq[spark]'", name="pyspark")

from sluicemq.columns.messages import read_messages
from sluicemq.spark import server
from sluicemq.spark.cluster import Cluster
from sluicemq.spark.exploring.profiles import profile
from sluicemq.spark.exploring.schemas import infer_schema
from sluicemq.spark.presence import online_clients, read_presence, read_presence_stream
from sluicemq.spark.reading import read, read_stream
from sluicemq.spark.retained_messages import retained
from sluicemq.spark.sessions import session
from sluicemq.spark.sparkplug.metrics import sparkplug_metrics
from sluicemq.spark.writing import write, write_stream

__all__ = [
    "Cluster",
    "infer_schema",
    "online_clients",
    "profile",
    "read",
    "read_messages",
    "read_presence",
    "read_presence_stream",
    "read_stream",
    "retained",
    "session",
    "sparkplug_metrics",
    "write",
    "write_stream",
]

_UNAVAILABLE = server.why_unavailable()
if TYPE_CHECKING or _UNAVAILABLE is None:
    from sluicemq.spark.full.tables import Replay, register_sources, replay, routes, subscriptions

    __all__ += ["Replay", "register_sources", "replay", "routes", "subscriptions"]
else:

    def __getattr__(name: str) -> object:
        if name in ("Replay", "register_sources", "replay", "routes", "subscriptions"):
            raise ImportError(f"sluicemq.spark.{name} is unavailable: {_UNAVAILABLE}")
        raise AttributeError(f"module 'sluicemq.spark' has no attribute {name!r}")
