"""The whole cluster in one process, under a seeded scheduler and a virtual clock (docs/development/simulation.md)."""
