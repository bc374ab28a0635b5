"""A remote site: an edge with its own logins, which reaches Kafka with TLS and a password."""

from tests.hosts import certificates, kafka
from tests.hosts.recipe import PASSWORD, SITE, add_credentials, prepare
from tests.hosts.units import Unit

EDGE_UNIT = Unit(SITE, "edge")

_AS_THE_UNITS = (
    "systemd-run --pipe --wait --quiet -p DynamicUser=yes -p User=sluicemq -p StateDirectory=sluicemq"
    " -E SLUICEMQ_DATABASE=sqlite:////var/lib/sluicemq/identity.db /opt/sluicemq/bin/sluicemq"
)


def set_up_site():
    """Boot and configure the host, without starting the edge."""
    is_new = not SITE.folder.exists()
    prepare(SITE)
    kafka.use_secured_listener(SITE, PASSWORD)
    certificates.issue(SITE)
    SITE.sh("install -m 600 tls.crt tls.key /etc/sluicemq/")
    if is_new:
        add_credentials(SITE, _AS_THE_UNITS)
