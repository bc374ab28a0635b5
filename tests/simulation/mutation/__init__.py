"""Breaks conditions of the delivery path at random, and checks that seeds notice (docs/development/simulation.md)."""
