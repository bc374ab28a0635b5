"""Alembic migrations, applied when the identity database is opened."""
