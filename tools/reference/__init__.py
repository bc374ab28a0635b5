"""Generates the settings and command-line references in docs/ (`make docs`)."""
