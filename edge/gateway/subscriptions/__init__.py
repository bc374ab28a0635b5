"""The subscriptions of this node's clients. `subscribing` is the entry point.

`work_queue` orders and paces each connection's changes, `packet_handler` applies SUBSCRIBE and UNSUBSCRIBE, `registry`
updates the node's memory, and `writer` updates Kafka.
"""
