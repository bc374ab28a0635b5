"""Alembic migrations, applied by `sluicemq.stores.sql_engine` when the store is opened."""
