"""The services that the API's routes share."""

from dataclasses import dataclass, field

from admin.api.attempts import LoginAttempts
from admin.clients.administered import AdministeredClients
from admin.cluster.cluster import ObservedCluster
from admin.errors import KafkaUnavailableError
from sluicemq.contracts.state_record import COORDINATOR, Authentication
from sluicemq.identity.audit import DEFAULT_DAYS, AuditTrail
from sluicemq.identity.blocked import BlockedClients
from sluicemq.identity.database import Database
from sluicemq.identity.logins import Logins
from sluicemq.identity.shared_subscriptions import SharedSubscriptions
from sluicemq.identity.single_sign_on import SingleSignOn
from sluicemq.identity.stored_credentials import StoredCredentials
from sluicemq.identity.stored_providers import StoredProviders
from sluicemq.identity.unauthorized import UnauthorizedClients
from sluicemq.identity.users import Users


@dataclass
class Services:
    """The identity database's repositories, and optional access to a cluster."""

    database: Database
    attempts: LoginAttempts = field(default_factory=LoginAttempts)
    clients: AdministeredClients | None = None
    """None if Kafka is not configured."""
    cluster: ObservedCluster | None = None
    """None if Kafka is not configured."""
    audit_days: float = DEFAULT_DAYS
    single_sign_on: SingleSignOn | None = None

    def __post_init__(self) -> None:
        self.audit = AuditTrail(self.database, self.audit_days)
        self.users = Users(self.database)
        self.logins = Logins(self.database)
        self.credentials = StoredCredentials(self.database)
        self.blocked = BlockedClients(self.database)
        self.unauthorized = UnauthorizedClients(self.database)
        self.shared = SharedSubscriptions(self.database)
        self.providers = StoredProviders(self.database)

    def authentication_in_force(self) -> list[tuple[str, Authentication]]:
        """The providers of each running node that accepts clients; empty while Kafka is unavailable."""
        if self.cluster is None:
            return []
        try:
            nodes = self.cluster.states.view.running_nodes()
        except KafkaUnavailableError:
            return []
        return [(state.node, state.authentication) for state in nodes if state.role != COORDINATOR]
