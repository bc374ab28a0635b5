"""What a node makes of a client's publish once it is admitted."""

from dataclasses import replace

from edge.mqtt.packets import Publish
from sluicemq.formats.mount_points import MountPoint, is_too_long
from sluicemq.formats.sparkplug_topics import CERTIFICATES, is_birth

TOO_LONG = "too long with its mount point"
"""The reason that a client's page and the log show."""


def mounted(packet: Publish, mount: MountPoint) -> Publish | None:
    """A tenant's publish or will under the cluster's names; None if one of these is too long."""
    topic = mount.published_topic(packet.topic)
    properties = packet.properties
    if properties.response_topic is not None:
        properties = properties.changed(response_topic=mount.topic(properties.response_topic))
    if is_too_long(topic) or is_too_long(properties.response_topic or ""):
        return None
    return replace(packet, topic=topic, properties=properties)


def certificate_of(packet: Publish) -> Publish | None:
    """The retained copy of a Sparkplug birth; None for any other publish.

    It has QoS 0, as Sparkplug prescribes for births. An empty payload is no birth, and would delete the last one.
    """
    if not packet.payload or not is_birth(packet.topic):
        return None
    topic = CERTIFICATES + packet.topic
    return (
        None if is_too_long(topic) else Publish(topic, packet.payload, 0, True, properties=packet.properties)
    )
