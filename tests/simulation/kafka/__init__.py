"""A model of Kafka and of librdkafka's three clients. `test_contract.py` compares it with the real ones.

It must never be kinder than they are. Markers take offsets, `read_committed` stops at an open transaction, a fetch is
bounded, partitions keep no order between them, and a request that has timed out may still take effect.
"""
