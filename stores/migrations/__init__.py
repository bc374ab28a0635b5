"""Alembic migrations, applied by `stores.sql_engine` when the store is opened."""
