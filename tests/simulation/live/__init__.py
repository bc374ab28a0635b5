"""Runs ordinary tests in a simulated process, where `stack` and `kafka` are simulated too."""
