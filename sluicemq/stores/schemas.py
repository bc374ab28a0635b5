"""The SQL schemas, and the one revision of each that this release reads and writes."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Schema:
    """A set of tables with its Alembic revisions. Several schemas may share a database."""

    name: str
    option: str
    """The option of `sluicemq cluster upgrade` that takes its URL."""
    revision: str
    """The newest. Revisions are numbers of four digits, so they sort as text."""
    scripts: str
    """The package with the revisions."""
    version_table: str
    lock: int
    """Serializes changes to the schema. It is arbitrary, but the same in every release."""

    def mismatch(self, shown_url: str, found: str) -> str:
        """The message for a database at another revision."""
        problem = (
            f"the {self.name} at {shown_url} has revision {found}, and this release uses {self.revision}"
        )
        return f"{problem}: {version_remedy(f'{self.option} URL', is_newer=found > self.revision)}"


def version_remedy(options: str, *, is_newer: bool) -> str:
    """What to do about a store of another version; `options` name that store."""
    if is_newer:
        return "install the newer release that has written it"
    return f"convert it with `sluicemq cluster upgrade --stores-only {options}` (docs/upgrading.md)"


SESSIONS = Schema("session store", "--store", "0006", "sluicemq.stores.migrations", "alembic_version", 0x51CE)
IDENTITY = Schema(
    "identity database", "--database", "0008", "sluicemq.identity.migrations", "identity_version", 0x511D
)
MESSAGES = Schema(
    "message store",
    "--message-store",
    "0002",
    "sluicemq.stores.messages.migrations",
    "message_store_version",
    0x513E,
)
STATISTICS = Schema(
    "statistics store",
    "--statistics-store",
    "0001",
    "sluicemq.stores.historical.migrations",
    "historical_version",
    0x5157,
)
