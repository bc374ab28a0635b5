"""The Spark schemas of `tbmq.msg.all` and the subscription log.

docs/development/kafka-format.md describes them for users.
"""

from __future__ import annotations

HIGHEST_AT_MS = 253_402_300_799_999
"""The end of the year 9999, ms since 1970: the limit of Python's `datetime`."""

PROBE_KEY = "\0probe"
"""Key of a probe in `tbmq.msg.all`, and route key of the rows that answer it."""
ROUTES_DDL = "array<struct<filter:string,kind:string,node:string>>"
"""Schema of the `routes` header's JSON, as Spark's from_json takes it."""

MESSAGES_TABLE_DDL = (
    "topic string, payload binary, qos int, retain boolean, client_id string, node string, protocol int, "
    "user_properties array<struct<name:string,value:string>>, content_type string, response_topic string, "
    "correlation_data binary, payload_format int, message_expiry bigint, published_at timestamp, will string, "
    "routes array<struct<filter:string,kind:string,node:string>>, partition int, offset bigint, timestamp timestamp"
)
"""One row per message. Columns hold the headers of the same name (sluicemq.contracts.publish_record).

* Null: the header is missing or invalid. A missing `qos` is 0, `protocol` 5, `client_id` and `node` empty.
* `routes`: the in-band routes; null where there are none.
* `partition`, `offset`, `timestamp`: the record's position and time in Kafka.
"""

_SUBSCRIPTION = (
    "client_id string, filter string, share_group string, subscriber string, node string, qos int, no_local boolean, "
    "retain_as_published boolean, retain_handling int, subscription_id bigint, online boolean"
)

SUBSCRIPTIONS_TABLE_DDL = (
    f"{_SUBSCRIPTION}, routes array<struct<kind:string,node:string>>, table_partition int, offset bigint, "
    "changed_at timestamp"
)
"""One row per subscription, fields as in sluicemq.contracts.subscription_record.

* `filter`: without share prefix. `subscriber`: that record's `kind`.
* `routes`: the subscription's routes (sluicemq.contracts.route_table.routes_of); may be empty.
* `table_partition`, `offset`, `changed_at`: the position and time of its record; offset and time are null
  for a hypothetical subscription.
"""

CHANGES_TABLE_DDL = (
    f"change string, {_SUBSCRIPTION}, table_partition int, offset bigint, changed_at timestamp"
)
"""One row per record of the subscription log, in the log's order within a partition.

* `change`: `subscribed` (for the first time, or again with other options) or `unsubscribed`, where all but `client_id`,
  `filter` and `share_group` is null.
"""
