"""Native Spark expressions that the library shares with the router and the sinks.

They must work on Spark 3.5 and through Spark Connect: no `_jvm`, no Python per row, and no newer functions.
"""
