"""The names of all settings of all components."""

from sluicemq.configuration.model import Section
from sluicemq.configuration.sections import authentication, gateway, limits, listeners, node, shared
from sluicemq.configuration.sources import FILE_VARIABLE

SECTIONS: tuple[type[Section], ...] = (
    shared.SharedSection,
    node.NodeSection,
    node.CoordinatorSection,
    gateway.EdgeSection,
    listeners.ListenerSection,
    listeners.TlsSection,
    gateway.MqttSection,
    gateway.TopicSection,
    limits.LimitSection,
    authentication.AuthSection,
    authentication.BasicSection,
    authentication.X509Section,
    authentication.JwtSection,
    authentication.HttpSection,
    authentication.ScramSection,
    shared.AdminSection,
    authentication.SingleSignOnSection,
)
SETTINGS = {setting.variable: setting for section in SECTIONS for setting in section.settings().values()}
"""By environment variable."""

COMMAND_TABLES = ("up", "topics")
"""Tables of the file whose keys are the flags of a command, which declares and checks them."""
JOB_TABLES = ("router", "sink", "sinks", "archive", "messages", "statistics")
"""The same for the Spark jobs, by their names in `sluicemq submit`."""

OTHER_VARIABLES = (
    FILE_VARIABLE,
    "SLUICEMQ_HOME",
    "SLUICEMQ_KAFKA_VERSION",
    "SLUICEMQ_MAKE_CLASS_ARCHIVE",
    "SLUICEMQ_NOTEBOOK_SECONDS",
    "SLUICEMQ_STACK",
)
"""Variables that SluiceMQ reads but that have no key in the file."""
