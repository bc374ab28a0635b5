"""MQTT as a Spark source and sink (docs/spark.md).

    import sluicemq.spark as mqtt

    spark = mqtt.session()
    readings = mqtt.read(spark, "sensors/+device/temp", kafka="localhost:9092", schema="celsius double")

Every function that reaches Kafka takes the arguments of `Cluster`.
"""

from importlib.util import find_spec

from sluicemq.shadowing import check_not_shadowed

check_not_shadowed(("contracts", "kafkaio", "routing", "telemetry"))
if find_spec("pyspark") is None:
    raise ModuleNotFoundError("sluicemq.spark needs PySpark: pip install 'sluicemq[spark]'", name="pyspark")

from routing.replay.replay import Replay
from routing.sources import register_sources
from routing.transforms.messages import read_messages
from sluicemq.spark.cluster import Cluster
from sluicemq.spark.reading import read, read_stream
from sluicemq.spark.sessions import session
from sluicemq.spark.tables import replay, routes, subscriptions
from sluicemq.spark.writing import write, write_stream

__all__ = [
    "Cluster",
    "Replay",
    "read",
    "read_messages",
    "read_stream",
    "register_sources",
    "replay",
    "routes",
    "session",
    "subscriptions",
    "write",
    "write_stream",
]
