"""A webhook with a worker on each gateway's machine, and a Kafka topic. Both get every message."""

from contextlib import contextmanager

from confluent_kafka.admin import AdminClient, NewTopic

from tests.hosts import kafka
from tests.hosts.recipe import GATEWAYS, SERVICES, SLUICEMQ, follow
from tests.hosts.units import Unit

WORKER_UNITS = tuple(Unit(host, "integrations") for host in GATEWAYS)
INTEGRATION_UNITS = (*WORKER_UNITS, Unit(SERVICES, "kafka-integrations"))

_FILE = """
[broker]
username = "APPLICATION"
password = { env = "INTEGRATIONS_PASSWORD" }

[webhook.posted]
filters = "#"
url = "http://services:8080/"

[to_kafka.copied]
filter = "#"
topic = "copied"
"""
_ENDPOINT = """
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

class Accept(BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response_only(204)
        self.end_headers()

ThreadingHTTPServer(("services", 8080), Accept).serve_forever()
"""


@contextmanager
def integration_targets():
    """Install the file and provide its targets. Afterwards, stop the units and forget their integrations."""
    for unit in INTEGRATION_UNITS:
        unit.host.write("deploy/integrations/integrations.toml", _FILE)
        follow("Integrations", unit.host)
    admin = AdminClient(kafka.CLIENT)
    if "copied" not in admin.list_topics(timeout=30).topics:
        admin.create_topics([NewTopic("copied", 1, 3)])["copied"].result()
    SERVICES.write("/root/endpoint.py", _ENDPOINT)
    SERVICES.sh("systemd-run --collect --unit=endpoint /opt/sluicemq/bin/python /root/endpoint.py")
    try:
        yield
    finally:
        for unit in INTEGRATION_UNITS:
            unit.systemctl("disable --now")
        SERVICES.sh("systemctl stop endpoint")
        for name in ("posted", "copied"):  # or their alerts would fire in later scenarios
            GATEWAYS[0].sh(f"{SLUICEMQ} status --forget-integration {name} || true")
