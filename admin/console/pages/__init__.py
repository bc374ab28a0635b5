"""The console's pages, one module per resource."""

from importlib import import_module

NAMES = (
    "overview", "history", "clients", "client", "subscriptions", "shared", "retained", "mqtt_client", "publish",
    "route_test", "credentials", "providers", "authorization", "blocked", "nodes", "router", "kafka", "users",
    "tokens", "delayed", "stored_messages", "trace", "audit", "integrations", "dead_letters", "topics", "hooks",
    "tenants",
)  # fmt: skip


def load() -> None:
    """Register all pages."""
    for name in NAMES:
        import_module(f"{__name__}.{name}")
