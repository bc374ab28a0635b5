"""Three KRaft brokers on loopback: min.insync.replicas 2, request.timeout.ms 10 s, SASL_SSL and ACLs.

The other settings are Kafka's defaults.
"""

import secrets
import signal
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path

from confluent_kafka.admin import AclBinding, AclPermissionType, ResourcePatternType, ResourceType

from admin.errors import PartError
from admin.stack.kafka import SECONDS_TO_START, STARTED, broker_command, storage_command
from admin.stack.ports import LOOPBACK, free_ports
from admin.stack.supervisor import Part, Supervisor
from bench.certificates import write_certificates
from sluicemq.kafka_io import KafkaConnection, KafkaException
from sluicemq.kafka_io.admin.python_admin import new_python_admin
from sluicemq.kafka_io.clients import new_admin

BROKERS = (1, 2, 3)
ADMIN, USER = "admin", "sluicemq"
_SECURITY = "org.apache.kafka.common.security"
_SECONDS_TO_SYNC = 180.0
_PREFERRED_ELECTION = 0
_QUICK_JIT = "-XX:TieredStopAtLevel=1"
"""The brokers restart every few minutes, and their optimizing compilers would occupy a small machine throughout."""

Customize = Callable[[dict[str, str]], Mapping[str, str]]
"""Given one broker's properties, returns those to add or replace."""


def required_acls(principal: str, prefix: str) -> list[AclBinding]:
    """What all components together need under a topic prefix, as docs/kafka.md lists it."""
    needed = [
        (ResourceType.TOPIC, prefix, ("READ", "WRITE", "CREATE", "DELETE", "DESCRIBE_CONFIGS")),
        (ResourceType.GROUP, prefix, ("READ",)),
        (ResourceType.GROUP, "sluicemq-", ("READ",)),
        (ResourceType.TRANSACTIONAL_ID, prefix, ("WRITE",)),
    ]
    return [
        AclBinding(
            kind, name, ResourcePatternType.PREFIXED, principal, "*", operation, AclPermissionType.ALLOW
        )
        for kind, name, operations in needed
        for operation in operations
    ]


class SecuredKafka:
    """The brokers, and client.properties files for a super user and an ordinary one."""

    def __init__(self, folder: Path, customize: Customize, java_options: Sequence[str]) -> None:
        folder.mkdir(parents=True, exist_ok=True)
        self.folder = folder
        self.certificates = write_certificates(folder)
        self.password = secrets.token_hex(16)
        """The password of both users."""
        ports = iter(free_ports(2 * len(BROKERS)))
        self._addresses = {broker: f"{LOOPBACK}:{next(ports)}" for broker in BROKERS}
        self._controllers = {broker: f"{LOOPBACK}:{next(ports)}" for broker in BROKERS}
        self._java_options = java_options
        self._running: dict[int, Supervisor] = {}
        self.bootstrap = ",".join(self._addresses.values())
        self.connection = self._connection(ADMIN)
        """As the super user."""
        for broker in BROKERS:
            properties = self._properties(broker)
            properties |= customize(properties)
            self._file(broker).write_text("".join(f"{name}={value}\n" for name, value in properties.items()))

    def restricted(self, prefix: str) -> KafkaConnection:
        """Grant the ordinary user the documented ACLs for a topic prefix, and return its connection."""
        admin = new_admin(self.connection)
        for created in admin.create_acls(required_acls(f"User:{USER}", prefix), request_timeout=60).values():
            created.result()
        return self._connection(USER)

    def format(self) -> None:
        """Initialize the brokers' storage, with the users' SCRAM credentials."""
        options = ["--cluster-id", secrets.token_hex(11)]
        for mechanism in ("SCRAM-SHA-256", "SCRAM-SHA-512"):
            options += [
                f"--add-scram={mechanism}=[name={user},password={self.password}]" for user in (ADMIN, USER)
            ]

        def format_one(broker: int) -> None:
            done = subprocess.run(
                [*storage_command(self._file(broker)), *options], capture_output=True, text=True
            )
            if done.returncode:
                raise PartError(f"Cannot format the storage of broker {broker}: {done.stdout}{done.stderr}")

        with ThreadPoolExecutor() as pool:
            list(pool.map(format_one, BROKERS))

    def start(self, *brokers: int) -> None:
        """Start brokers and wait until they accept clients."""
        for broker in brokers:
            command = broker_command(self._file(broker), 768, _QUICK_JIT, *self._java_options)
            self._running[broker] = Supervisor(self.folder / "logs")
            self._running[broker].start(
                Part(f"kafka{broker}", command, milestones=(STARTED,), stop_timeout=60)
            )
        for broker in brokers:
            self._running[broker].wait_for(f"kafka{broker}", STARTED, 2 * SECONDS_TO_START)

    def signal(self, broker: int, number: signal.Signals) -> None:
        """Freeze a broker with SIGSTOP, or resume it with SIGCONT."""
        self._running[broker].signal(f"kafka{broker}", number)

    def stop(self, broker: int) -> None:
        """Shut a broker down with SIGTERM; it stays down until `start`."""
        self._running.pop(broker).stop()

    def kill(self, broker: int) -> None:
        """End a broker with SIGKILL; it stays down until `start`."""
        self.signal(broker, signal.SIGKILL)
        self.stop(broker)

    def wait_in_sync(self) -> None:
        """Wait until all brokers are registered and every replica is in sync."""
        admin = new_admin(self.connection)
        deadline = time.monotonic() + _SECONDS_TO_SYNC
        while time.monotonic() < deadline:
            with suppress(KafkaException):
                metadata = admin.list_topics(timeout=5)
                partitions = [
                    partition for topic in metadata.topics.values() for partition in topic.partitions.values()
                ]
                if len(metadata.brokers) == len(BROKERS) and all(
                    set(p.isrs) == set(p.replicas) for p in partitions
                ):
                    return
            time.sleep(0.5)
        raise PartError(
            f"Replicas were not in sync within {_SECONDS_TO_SYNC:.0f} s: see {self.folder / 'logs'}."
        )

    def elect_preferred_leaders(self) -> None:
        """Give restarted brokers their partitions back now; Kafka would do so within five minutes."""
        with new_python_admin(self.connection, 60) as admin:
            admin.elect_leaders(_PREFERRED_ELECTION, raise_errors=False)

    def close(self) -> None:
        """Kill all brokers: the last ones could not shut down in order, without a quorum."""
        for broker in list(self._running):
            self.kill(broker)

    def _file(self, broker: int) -> Path:
        return self.folder / f"broker{broker}.properties"

    def _connection(self, user: str) -> KafkaConnection:
        file = self.folder / f"{user}.properties"
        file.write_text(
            f"bootstrap.servers={self.bootstrap}\n"
            "security.protocol=SASL_SSL\n"
            "sasl.mechanism=SCRAM-SHA-512\n"
            f"sasl.jaas.config={_SECURITY}.scram.ScramLoginModule required \\\n"
            f'    username="{user}" password="{self.password}";\n'
            "ssl.truststore.type=PEM\n"
            f"ssl.truststore.location={self.certificates.authority}\n"
        )
        return KafkaConnection.load(None, file)

    def _properties(self, broker: int) -> dict[str, str]:
        scram = f"{_SECURITY}.scram.ScramLoginModule required;"
        plain = f'username="{ADMIN}" password="{self.password}" user_{ADMIN}="{self.password}"'
        return {
            "process.roles": "broker,controller",
            "node.id": str(broker),
            "log.dirs": str(self.folder / f"broker{broker}"),
            "controller.quorum.voters": ",".join(
                f"{n}@{address}" for n, address in self._controllers.items()
            ),
            "controller.listener.names": "CONTROLLER",
            "listeners": f"SASL_SSL://{self._addresses[broker]},CONTROLLER://{self._controllers[broker]}",
            "listener.security.protocol.map": "CONTROLLER:PLAINTEXT,SASL_SSL:SASL_SSL,SSL:SSL",
            "inter.broker.listener.name": "SASL_SSL",
            "min.insync.replicas": "2",
            "request.timeout.ms": "10000",  # how long a frozen leader holds up the transactions that wrote to it
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": str(self.certificates.broker),
            "ssl.truststore.type": "PEM",
            "ssl.truststore.location": str(self.certificates.authority),
            "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
            "sasl.mechanism.inter.broker.protocol": "PLAIN",
            "listener.name.sasl_ssl.plain.sasl.jaas.config": f"{_SECURITY}.plain.PlainLoginModule required {plain};",
            "listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config": scram,
            "listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config": scram,
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": f"User:{ADMIN};User:ANONYMOUS",  # only the controller listener is anonymous
        }


@contextmanager
def secured_kafka(
    folder: Path, customize: Customize = lambda _properties: {}, java_options: Sequence[str] = ()
) -> Iterator[SecuredKafka]:
    """Run the cluster for the length of the block."""
    cluster = SecuredKafka(folder, customize, java_options)
    try:
        cluster.format()
        cluster.start(*BROKERS)
        cluster.wait_in_sync()
        yield cluster
    finally:
        cluster.close()
