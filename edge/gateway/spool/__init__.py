"""Store and forward: an edge acknowledges publishes from its disk, and sends them to the cluster from there.

`spool` is the queue, one for each process. `writer` commits its `batches` to the `database`. `drain` sends this
`backlog` within its `window`, and removes what the coordinator has committed. `uplink` keeps an incarnation's other
records in order with it. `exchanges` holds the QoS 2 state of clients that use no other node.
"""
