"""Benchmarks of SluiceMQ, each measured alongside its peers in the same run. `make bench` runs them all.

Load generators (`bench.load`) are separate processes, so they share an interpreter with neither a broker nor each
other. No product code imports this package.
"""
