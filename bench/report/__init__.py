"""Benchmark reports: terminal tables during the run, then JSON and plots."""
