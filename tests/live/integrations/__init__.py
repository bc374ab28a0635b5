"""Integrations on a real stack."""
