"""Converts what earlier releases have stored. No other package knows their formats (I33)."""
