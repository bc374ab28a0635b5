"""The one version of everything that a cluster keeps in Kafka and sends between its nodes (I33).

It is the record of `tbmq.sys.state` with the key `version`, in decimal digits. A cluster without it is older than 4.
"""

VERSION = 4
"""Raise it with each change that a running component of the last release could not read, and add a step to
`admin.upgrade.steps`."""
KEY = b"version"
