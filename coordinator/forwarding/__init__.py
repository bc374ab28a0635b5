"""Forwards `tbmq.msg.persisted` to the nodes where the clients are connected (ADR 8).

`relay` passes an edge's requests to the `forwarder` that `group` has assigned the partition to. A `partition` has a
`stream` per node, and a stream has an `attachment` per client, whose backlog comes from `loading`. A client that
falls behind after that is served by `catch_up`.
"""
