"""Authentication and authorization of MQTT clients: the edge's side of `sluicemq.identity`.

A client reaches the sessions, and can take over another connection, only once it is authenticated. Its password and
authentication data go to the providers and never to Kafka.
"""
