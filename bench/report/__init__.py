"""Benchmark reports: terminal tables during the run, then JSON, Markdown and plots."""
