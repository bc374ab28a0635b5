"""The path of a PUBLISH from a connection to Kafka.

1. `admission` checks the client's rate, its permissions and reserved topics.
2. `ingress` makes a `pending` publish with its Kafka headers, charges it to the `budgets`, and calls `Link.publish`.
3. The link makes it durable: in `tbmq.msg.all` on a combined gateway, in the node's uplink topic on a remote edge.
4. `ingress` gets the result, and sends PUBACK or PUBREC in the order of the publishes.

`pipeline` connects these steps and handles PUBREL. `probes` requests markers that follow messages through the router.
"""
