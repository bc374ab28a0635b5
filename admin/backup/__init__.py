"""Logical backups, which hold no Kafka offsets and so fit any prefix, store and partition count (docs/backup.md).

entries     what a backup holds
folder      its files, manifest and checksums
logs        bounded reads of the cluster's Kafka topics
barriers    waits for the uplinks, the router and its hooks
sessions    the sessions, as their owners would have them
wills       the delayed wills that are published meanwhile
persisted   the queues in the store and the persisted log
groups      the messages of share groups, and why none is missed
queues      each session with its queue, then the groups
saving      `sluicemq backup`
target      checks and prepares the cluster that is restored to
restoring   `sluicemq restore`
"""
