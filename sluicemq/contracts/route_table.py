"""The route table, the static side of the router's join: its schema, and the routes of a subscription.

A route is (filter, kind, target). A QoS 0 message goes to the nodes of all subscribers. A QoS 1 or 2 message goes to
the nodes of non-persistent subscribers, and separately to each persistent client: through `tbmq.msg.persisted` for a
DEVICE, through its own Kafka topic for an APPLICATION. A share group gets one record, and a member is chosen later.

A message with RETAIN also goes to the nodes of persistent clients at QoS 1 and 2. They do not deliver that record, but
learn from it in which order a topic's values were published.
"""

from sluicemq.contracts.subscription_record import (
    APPLICATION_KIND,
    DEVICE_KIND,
    NODE_KIND,
    SubscriptionRecord,
)
from sluicemq.formats.topics import is_exclusive

NODE = "node"
"""To a gateway, at any QoS: it has a subscriber whose messages are not persisted."""
NODE0 = "node0"
"""To a gateway, at QoS 0 or with RETAIN: all its subscribers get QoS 1 and 2 through their persistent sessions."""
DEVICE = "device"
"""To a persistent DEVICE, at QoS 1 and 2. The target is its client id."""
APP = "app"
"""To a persistent APPLICATION, at QoS 1 and 2. The target is the suffix of its Kafka topic."""
PERSISTED = (DEVICE, APP)
"""The kinds that carry only QoS 1 and 2."""
SHARE = "share"
"""To a share group, at any QoS. The target is the group's name; one route serves all members."""
APPSHARE = "appshare"
"""To the share groups of persistent APPLICATIONs, at any QoS. The target is the suffix of the filter's
shared-subscription topic; one route serves all groups.
"""

KAFKA = "kafka"
"""To a user's Kafka topic, named by a routing rule. The target is the topic name. Never in the table."""

ROUTES_TABLE_DDL = (
    "route_key string, shape string, kind string, node string, table_partition int, table_version bigint"
)
"""One row per (filter, kind, target).

* `route_key`: the filter without share prefix; joined against a topic's candidate keys.
* `shape`: the filter's shape as `sluicemq.formats.topics.Shape.text`; null where it has no wildcard.
* `kind`: `node`, `node0`, `device`, `app`, `share` or `appshare`, or `probe` for the row that answers probes.
  Where a filter has a `node` row for a gateway it has no `node0` row for it.
* `node`: the target: a node id, for the kind `device` a client id, for `app` and `appshare` the end of a Kafka topic's
  name, for `share` a group's name; null for the probe row, whose answer goes to the node that asked.
* `table_partition`: the partition of `tbmq.client.subscriptions` that the row comes from.
* `table_version`: the row's reader has read that partition up to this offset (exclusive).
"""


def takes(kind: str, qos: int) -> bool:
    """Whether a route of this kind delivers messages of this QoS; False for an unknown kind."""
    return kind in (NODE, SHARE, APPSHARE) or (kind == NODE0 and qos == 0) or (kind in PERSISTED and qos > 0)


def gets_record(kind: str, qos: int, *, is_retained: bool) -> bool:
    """Whether the router writes a message to a route of this kind."""
    return takes(kind, qos) or (kind == NODE0 and is_retained)


def routes_of(record: SubscriptionRecord) -> tuple[tuple[str, str], ...]:
    """The (kind, target) routes of a subscription; empty if this version does not route it.

    A QoS 0 subscription is never persisted, because all its deliveries are downgraded to QoS 0. An exclusive claim has
    no route: its holder also subscribes to the plain filter.
    """
    if is_exclusive(record.filter):
        return ()
    if record.share_group is not None and record.kind == APPLICATION_KIND:
        return ((APPSHARE, record.target),) if record.target else ()
    if record.share_group is not None:  # the dispatcher chooses the member
        return ((SHARE, record.share_group),) if record.kind in (NODE_KIND, DEVICE_KIND) else ()
    if record.kind == DEVICE_KIND and record.qos > 0:
        return ((NODE0, record.node), (DEVICE, record.client_id))
    if record.kind == APPLICATION_KIND and record.qos > 0:
        return ((NODE0, record.node), *(((APP, record.target),) if record.target else ()))
    known = (NODE_KIND, DEVICE_KIND, APPLICATION_KIND)
    return ((NODE, record.node),) if record.kind in known else ()
