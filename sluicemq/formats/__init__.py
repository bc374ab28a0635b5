"""The contracts that Spark jobs share with the broker: the topic grammar, message headers, positions and the archive.

It imports only the standard library. The broker's internal formats are in `sluicemq.contracts`.
"""
