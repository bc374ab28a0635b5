"""The data source `mqtt_routes`: the subscription table as a live DataFrame, for the router and for notebooks.

datasource   the Spark interface: one reader for each partition of `tbmq.client.subscriptions`
partition    reads one partition: snapshot + tail → rows and a version
kafka        offset and metadata queries, and tail reads
changes      records → Arrow, the last one of each key
table        Arrow in, Arrow out: merge, distinct, shapes, version
snapshot     the host-local file that makes an unchanged table cheap
"""
