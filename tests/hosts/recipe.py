"""Sets the hosts up with the shell blocks of docs/deploy.md, as they are written there."""

import re

from admin.stack.wheel import SOURCE
from tests.hosts import certificates, kafka
from tests.hosts.host import Host
from tests.hosts.releases import CURRENT, RUNTIME

PASSWORD = "0nlyForTheTestHosts"
MACHINES = H1, H2, H3 = Host("h1"), Host("h2"), Host("h3")
GATEWAYS = H1, H2
SERVICES, SITE = Host("services"), Host("site")
WORKERS = Host("worker1"), Host("worker2")
ALL_HOSTS = (*MACHINES, SERVICES, SITE, *WORKERS)
SLUICEMQ = (
    f"SLUICEMQ_DATABASE=postgresql://sluicemq:{PASSWORD}@services/identity"
    f" TB_KAFKA_SERVERS={kafka.SERVERS} sluicemq"
)
"""The command, for a shell on any host."""


def follow(heading, *hosts):
    """Run the first shell block under a heading."""
    page = (SOURCE / "docs/deploy.md").read_text()
    block = re.search(rf"^### (?:\d\. )?{heading}\n.*?^```sh\n(.*?)^```", page, re.MULTILINE | re.DOTALL)
    for host in hosts:
        host.sh(f"PASSWORD={PASSWORD}\n{block[1]}")


def set_up_servers(release):
    """All that precedes the start, except for Kafka."""
    for host in (*MACHINES, SERVICES):
        prepare(host)
    follow("Redis", *MACHINES)
    follow("PostgreSQL", SERVICES)
    certificates.issue(*GATEWAYS)
    follow("Certificate and load balancer", *GATEWAYS)
    follow("Prometheus", SERVICES)
    for host in MACHINES:
        select_release(host, release)
    add_credentials(H3)


def set_up_kafka():
    """Start the brokers, and create the topics."""
    for host in MACHINES:
        kafka.add_secured_listener(host, PASSWORD)
    follow("Kafka", *MACHINES)
    kafka.wait_in_sync()
    H3.sh("systemctl start sluicemq-topics")


def prepare(host):
    """Boot a host, and give it the current release with the recipe's settings."""
    host.boot()
    host.sh(f"ln -sfn /opt/{RUNTIME}/bin/java /usr/local/bin/java")
    host.sh(f"cp -r /opt/{CURRENT}/deploy .")
    follow("Settings", host)
    select_release(host, CURRENT)


def select_release(host, release):
    """Point /opt/sluicemq at a release, and install its units. Nothing is restarted."""
    host.sh(f"ln -sfn {release} /opt/sluicemq")
    host.sh("rm -r deploy/systemd; cp -r /opt/sluicemq/deploy/systemd deploy/")
    follow("Units", host)


def add_credentials(host, command=SLUICEMQ):
    """The two logins of the chaos run's clients."""
    for name in ("DEVICE", "APPLICATION"):
        options = f"--username {name} --client-type {name} --password-stdin"
        host.sh(f"{command} credentials add {name} {options}", input=f"{PASSWORD}\n")
