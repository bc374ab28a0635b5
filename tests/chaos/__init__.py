"""Chaos testing: numbered traffic under random process and network faults, with a check of every delivery.

`make chaos` runs it. A seed fixes the faults and their order, but not their exact timing.
"""
