"""Sentinel and Cluster over TLS, with client certificates, and a server certificate that has only DNS names."""

import shutil
import socket
from contextlib import ExitStack, closing

import pytest
import redis

from bench.certificates import write_certificates
from sluicemq.stores import StoreUnavailableError, open_store
from tests.edge.gateway.listeners.guarded.authority import Authority
from tests.sluicemq.stores.rows import message, offsets, write
from tests.sluicemq.stores.servers import eventually, free_port, listening

pytestmark = pytest.mark.integration

HOST = "redis.test"
"""redis-py replaces a cluster's `localhost` with its address."""


@pytest.fixture
def authority(tmp_path):
    return Authority(tmp_path)


@pytest.fixture
def start(authority, tmp_path, monkeypatch):
    """Starts a server with further settings; returns its TLS port, and a client on its Unix socket."""
    program = shutil.which("redis-server")  # the embedded Valkey is built without TLS
    if program is None:
        pytest.skip("Redis is not installed (Debian: apt-get install redis-server)")
    issued, resolve = authority.issue("server", is_server=True, hosts=(HOST, "localhost")), socket.getaddrinfo
    own = authority.issue("peer")
    monkeypatch.setattr(socket, "getaddrinfo", lambda _, *rest: resolve("127.0.0.1", *rest))
    monkeypatch.chdir(tmp_path)

    def start(settings="", *flags):
        port = free_port()
        config = tmp_path / f"{port}.conf"
        config.write_text(
            f"bind 127.0.0.1\nport 0\ntls-port {port}\nunixsocket {port}.socket\ntls-replication yes\n"
            f"tls-cert-file {issued.certificate}\ntls-key-file {issued.key}\ntls-ca-cert-file {authority.root}\n"
            f"tls-client-cert-file {own.certificate}\ntls-client-key-file {own.key}\n{settings}\n"
        )
        servers.enter_context(listening([program, config, *flags], port))
        return port, servers.enter_context(redis.Redis(unix_socket_path=f"{port}.socket"))

    with ExitStack() as servers:
        yield start


def sentinel(start):
    """Returns the URL, and a function that makes the servers announce names."""
    primary, _ = start()
    port, admin = start(
        f"sentinel resolve-hostnames yes\nsentinel monitor main localhost {primary} 1", "--sentinel"
    )
    announce = "SENTINEL CONFIG SET announce-hostnames yes"
    return f"rediss+sentinel://{HOST}:{port}/main", lambda: admin.execute_command(announce)


def cluster(start):
    """Like `sentinel`."""
    port, admin = start(
        f"cluster-enabled yes\ntls-cluster yes\ncluster-port {free_port()}\n"
        f"cluster-announce-ip 127.0.0.1\ncluster-announce-hostname {HOST}"
    )
    admin.execute_command("CLUSTER ADDSLOTSRANGE", 0, 16_383)
    eventually(lambda: admin.execute_command("CLUSTER INFO")["cluster_state"] == "ok")
    return f"rediss+cluster://{HOST}:{port}", lambda: admin.config_set(
        "cluster-preferred-endpoint-type", "hostname"
    )


@pytest.mark.parametrize("topology", [sentinel, cluster])
@pytest.mark.long_repeats
def test_servers_announce_names_or_the_name_is_not_checked(topology, start, authority):
    address, announce_names = topology(start)
    own = authority.issue("client")
    without_ca = f"{address}?ssl_certfile={own.certificate}&ssl_keyfile={own.key}"
    url = f"{without_ca}&ssl_ca_certs={authority.root}"
    with closing(open_store(f"{url}&ssl_check_hostname=false")) as store:
        store.check_requirements()
        write(store, message(0))
    with pytest.raises(StoreUnavailableError, match="certificate verify failed"):
        open_store(f"{without_ca}&ssl_check_hostname=false")
    for checked in (url, f"{url}&ssl_check_hostname=true"):
        with pytest.raises(StoreUnavailableError, match=r"IP address mismatch.*announce"):
            open_store(checked)
    announce_names()
    with closing(open_store(url)) as store:
        assert offsets(store) == [0]


def test_an_authority_needs_no_key_usage(start, tmp_path):
    """As `openssl req -x509` makes them. Python's default settings reject it."""
    files = write_certificates(tmp_path)
    port, _ = start(f"tls-cert-file {files.broker}\ntls-key-file {files.broker}\ntls-auth-clients no")
    with closing(open_store(f"rediss://127.0.0.1:{port}?ssl_ca_certs={files.authority}")) as store:
        write(store, message(0))
