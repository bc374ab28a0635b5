"""The console's navigation menu."""

from dataclasses import dataclass

from sluicemq.identity.roles import UserRole


@dataclass(frozen=True)
class MenuItem:
    """A menu entry."""

    path: str
    title: str
    role: UserRole = UserRole.VIEWER
    """The lowest role that sees it."""


MENU: tuple[tuple[str, tuple[MenuItem, ...]], ...] = (
    ("", (MenuItem("/", "Overview"), MenuItem("/history", "History"))),
    (
        "Clients",
        (
            MenuItem("/clients", "Clients"),
            MenuItem("/subscriptions", "Subscriptions"),
            MenuItem("/shared-subscriptions", "Shared subscriptions"),
            MenuItem("/topics", "Topics"),
            MenuItem("/retained", "Retained messages"),
            MenuItem("/delayed", "Delayed messages"),
            MenuItem("/stored-messages", "Stored messages"),
        ),
    ),
    (
        "Tools",
        (
            MenuItem("/mqtt-client", "MQTT client"),
            MenuItem("/publish", "Publish"),
            MenuItem("/route-test", "Route test"),
            MenuItem("/trace", "Trace", UserRole.OPERATOR),
        ),
    ),
    (
        "Access",
        (
            MenuItem("/credentials", "Credentials"),
            MenuItem("/tenants", "Tenants"),
            MenuItem("/providers", "Authentication"),
            MenuItem("/authorization", "Authorization test"),
            MenuItem("/blocked", "Blocked clients"),
            MenuItem("/unauthorized", "Unauthorized clients"),
        ),
    ),
    (
        "Cluster",
        (
            MenuItem("/nodes", "Nodes"),
            MenuItem("/router", "Router"),
            MenuItem("/hooks", "Hooks"),
            MenuItem("/integrations", "Integrations"),
            MenuItem("/kafka-topics", "Kafka topics"),
            MenuItem("/kafka-groups", "Consumer groups"),
        ),
    ),
    (
        "Administration",
        (
            MenuItem("/users", "Users", UserRole.ADMINISTRATOR),
            MenuItem("/tokens", "Tokens"),
            MenuItem("/audit", "Audit trail", UserRole.ADMINISTRATOR),
        ),
    ),
)
