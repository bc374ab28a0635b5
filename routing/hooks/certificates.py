"""A Sparkplug certificate is a copy of a birth, so it passes the transformations as that birth."""

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from routing.hooks.messages import ORIGINAL
from sluicemq.formats.sparkplug_topics import BIRTH_PATTERN, CERTIFICATE_PATTERN
from sluicemq.router_steps.columns.candidates import is_unlisted


def as_births(publishes: DataFrame) -> DataFrame:
    """Give each certificate the topic of its birth."""
    topic = F.col("topic")
    birth = F.concat(_mount_point(topic), F.regexp_replace(topic, CERTIFICATE_PATTERN, ""))
    return publishes.withColumn("topic", F.when(_is_certificate(topic), birth).otherwise(topic))


def as_certificates(publishes: DataFrame) -> DataFrame:
    """The reverse, after the transformations. A certificate is dropped if they have made it no birth of its tenant."""
    topic = F.col("topic")
    published = F.col(ORIGINAL)["topic"]
    mount_point = _mount_point(published)
    own_topic = F.substring(topic, F.length(mount_point) + 1, F.length(topic))
    certificate = F.concat(F.regexp_extract(published, CERTIFICATE_PATTERN, 0), own_topic)
    is_birth = own_topic.rlike(f"^{BIRTH_PATTERN}\\z") | (certificate == published)
    is_other = ~_is_certificate(published) | is_unlisted(topic)  # the report of a failure has its origin too
    kept = publishes.where(is_other | (F.startswith(topic, mount_point) & is_birth))
    return kept.withColumn("topic", F.when(is_other, topic).otherwise(certificate))


def _is_certificate(topic: Column) -> Column:
    return F.startswith(topic, F.lit("$")) & topic.rlike(CERTIFICATE_PATTERN)


def _mount_point(certificate: Column) -> Column:
    """With its closing slash; empty without a tenant."""
    return F.regexp_extract(certificate, CERTIFICATE_PATTERN, 1)
