"""Cluster monitoring for the API and `sluicemq status`, from Kafka and the databases.

states     the state records of nodes, routers and sinks, read by a thread
problems   warnings derived from them
overview   key figures and warnings
nodes      details of the nodes and the active router
routers    active and standby routers
integrations  bridges, webhooks and Kafka integrations, with their workers
topic_list Kafka topics and their configuration drift
kafka      queries for topics, consumer groups and offsets
readers    consumers and their lag
receivers  the subscribers that would receive a message
sinks      the offsets stored in the sinks' databases
cluster    the entry point to all of these
"""
