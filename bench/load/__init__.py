"""Load generators, each a separate process: `python -m bench.load.<name> '{arguments}'` prints its result as JSON.

To stay cheap, they encode packets in advance and count received bytes instead of parsing them.
They use MQTT 3.1.1, which all peers support.
"""
