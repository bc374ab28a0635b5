"""Asks the recipe's Redis servers and sentinels."""

from tests.hosts.commands import wait_for
from tests.hosts.recipe import MACHINES, PASSWORD

REDIS = f"REDISCLI_AUTH={PASSWORD} redis-cli -e"
SENTINEL = f"{REDIS} -p 26379 sentinel"


def settled_primary():
    """Wait until all sentinels name one primary, which both replicas follow, and return its host."""

    def primary():
        named = {host.sh(f"{SENTINEL} get-master-addr-by-name sluicemq").split()[0] for host in MACHINES}
        assert len(named) == 1, named
        [found] = (host for host in MACHINES if host.address in named)
        assert found.sh(f"{REDIS} info replication").count("state=online") == 2
        for host in MACHINES:
            assert host.sh(f"{SENTINEL} replicas sluicemq").count("master-link-status\nok") == 2
        return found

    return wait_for("a Redis primary with two replicas", primary, interval=1)
