"""Counts what each operation costs on the simulation. Unlike timings, the counts do not vary between runs."""
