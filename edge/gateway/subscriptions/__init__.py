"""Changes to the subscriptions of this gateway's clients.

`work_queue` orders and paces each connection's changes, `packet_handler` applies SUBSCRIBE and UNSUBSCRIBE, `registry`
updates the gateway's memory, and `writer` updates Kafka.
"""
