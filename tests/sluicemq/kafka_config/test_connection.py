"""client.properties as providers hand them out and people save them."""

import pickle

import pytest

from bench.certificates import write_certificates
from sluicemq.kafka_config.connection import resolve
from sluicemq.kafka_config.errors import KafkaConfigError
from sluicemq.kafka_config.security import OAuthLogin, PasswordLogin, Tls
from sluicemq.kafka_config.spark import spark_options
from sluicemq.kafka_io import KafkaConnection
from tests.sluicemq.kafka_config.stores import write_pkcs12_stores

PASSWORD = 'hunter2 é"\\;=#'
SASL = "security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\n"
JAVA = rf"""# From the platform team
bootstrap.servers = SASL_SSL://a:9093, b:9093
{SASL}sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
    username='anna' \
    password="hunter2 é\\"\\\\;=#";
acks=all
session.timeout.ms=45000
"""
LIBRDKAFKA = f"""metadata.broker.list=a:9093,b:9093
security.protocol=sasl_ssl
sasl.mechanisms=PLAIN
sasl.username=anna
sasl.password={PASSWORD}
session.timeout.ms=45000
"""


@pytest.fixture
def load(tmp_path):
    def load_text(text, encoding="utf-8", bootstrap="k:9092"):
        (tmp_path / "client.properties").write_bytes(text.encode(encoding))
        return KafkaConnection.load(bootstrap, tmp_path / "client.properties")

    return load_text


@pytest.mark.parametrize("text", [JAVA, LIBRDKAFKA], ids=["java", "librdkafka"])
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("line_end", ["\n", "\r\n", " \r\n"])
def test_spellings_and_encodings_agree(load, text, encoding, line_end):
    connection = load(text.replace("\n", line_end), encoding, bootstrap=None)
    assert (str(connection), connection.tls) == ("a:9093,b:9093", Tls())
    assert connection.login == PasswordLogin("PLAIN", "anna", PASSWORD)
    assert connection.ignored == ("session.timeout.ms",)


def test_a_file_in_iso_8859_1_works_unless_a_value_is_ambiguous(load):
    escaped = "# Zugang für Küche\n" + JAVA.replace("é", r"\u00e9")
    assert load(escaped, "latin-1").login.password == PASSWORD
    with pytest.raises(KafkaConfigError, match=r"sasl\.jaas\.config is not UTF-8; save") as raised:
        load(JAVA, "latin-1")
    assert "hunter2" not in str(raised.value)


def test_a_connection_travels_whole_and_prints_no_secret(load):
    connection = pickle.loads(pickle.dumps(load(JAVA)))  # noqa: S301
    assert connection == load(JAVA)
    assert "hunter2" not in repr((connection, connection.login, spark_options(connection)))
    assert spark_options(connection)["kafka.sasl.jaas.config"].endswith(r'password="hunter2 é\"\\;=#";')


def test_bare_servers_use_the_file_in_the_environment(load, monkeypatch):
    assert resolve("k:9092") == KafkaConnection("k:9092")
    monkeypatch.setenv("SLUICEMQ_KAFKA_CONFIG", str(load(JAVA).config_file))
    assert resolve("k:9092") == load(JAVA)


@pytest.mark.parametrize(
    "credentials",
    [
        'sasl.jaas.config=M required clientId="id" clientSecret="s" scope="kafka" extension_pool="p";\n'
        "sasl.login.callback.handler.class=Handler",
        "sasl.oauthbearer.method=OIDC\nsasl.oauthbearer.client.id=id\nsasl.oauthbearer.client.secret=s\n"
        "sasl.oauthbearer.scope=kafka\nsasl.oauthbearer.extensions=pool=p",
    ],
)
def test_oauth_spellings_agree(load, credentials):
    text = f"{SASL}sasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url=https://localhost/t\n{credentials}"
    assert load(text).login == OAuthLogin("https://localhost/t", "id", "s", "kafka", (("pool", "p"),))


def test_store_formats_agree(load, tmp_path):
    certificates = write_certificates(tmp_path)
    pem = load(
        "security.protocol=SSL\nssl.ca.location=authority.pem\n"
        "ssl.certificate.location=client.pem\nssl.key.location=client.pem"
    ).tls
    assert pem.key + pem.certificate == certificates.client.read_text()
    assert load(write_pkcs12_stores(certificates, tmp_path)).tls == pem
    inline = {
        "truststore.certificates": pem.authorities,
        "keystore.certificate.chain": pem.certificate,
        "keystore.key": pem.key,
    }
    lines = [f"ssl.{name}=" + value.strip().replace("\n", " \\\n") for name, value in inline.items()]
    assert load("\n".join(["security.protocol=SSL", *lines])).tls == pem


@pytest.mark.integration
@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("acks=1", "could be lost; remove it or set it to all"),
        ("enable.idempotence=false", "duplicated or reordered"),
        ("isolation.level=read_uncommitted", "aborted records"),
        ("transactional.id=mine", "fence each other; remove it"),
        ("socket.timeout.ms=soon", "must be from"),
        ("sasl.password=hunter2", "security.protocol is missing"),
        ("securty.protocol=SSL", "security.protocol is missing or misspelled"),
        ("-----BEGIN PRIVATE KEY-----\nhunter2", "not a properties file"),
        (SASL, "needs a username and a password"),
        (SASL + "sasl.mechanism=GSSAPI", "not supported; use PLAIN"),
        (SASL + "sasl.mechanism=OAUTHBEARER", "needs client credentials"),
        (SASL + "sasl.password={{ CLUSTER_API_SECRET }}", "placeholder"),
        (SASL + 'sasl.jaas.config=M required username="a" password="hunter2;', "malformed"),
        (SASL + 'sasl.jaas.config=M required\n  password="hunter2";', "end each continued line"),
        (SASL + "ssl.crl.location=revoked.pem", "ssl.crl.location is not supported"),
        (SASL + "ssl.ca.location=missing.pem", "missing.pem: No such file"),
        (SASL + "ssl.truststore.location=old.jks", "keytool -importkeystore"),
        (SASL + "ssl.keystore.location=client.p12\nssl.keystore.password=hunter2", "ssl.keystore.password"),
        (SASL + "ssl.certificate.location=authority.pem", "needs a certificate and its private key"),
        (SASL + "ssl.certificate.location=authority.pem\nssl.key.location=client.pem", "does not match"),
    ],
)
def test_an_unusable_file_is_rejected_with_the_remedy(load, tmp_path, text, message):
    write_pkcs12_stores(write_certificates(tmp_path), tmp_path)
    (tmp_path / "old.jks").write_bytes(bytes.fromhex("feedfeed00000002"))
    with pytest.raises(KafkaConfigError, match=message) as raised:
        load(text)
    assert "hunter2" not in str(raised.value)


def test_a_stray_line_is_not_printed(load):
    assert load(LIBRDKAFKA + "hunter2").ignored == ("(a malformed line)", "session.timeout.ms")
