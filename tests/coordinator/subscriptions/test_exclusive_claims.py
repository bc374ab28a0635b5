"""The claim state machine: a filter never has two holders, and all readers of the log agree."""

from typing import Any

from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, precondition, rule

from coordinator.subscriptions.state import ExclusiveClaims
from sluicemq.contracts.subscription_record import CLAIMED, HELD

FILTER = "$exclusive/a"

Record = tuple[str, int | None]
"""Client and QoS; None for a tombstone."""


def read_all(claims: ExclusiveClaims, records: list[Record]) -> ExclusiveClaims:
    for client, qos in records:
        if qos is None:
            claims.end(client, FILTER)
        else:
            claims.read(client, FILTER, qos)
    return claims


def test_the_first_claim_holds_until_it_is_released() -> None:
    claims = ExclusiveClaims()
    log = [
        ("a", CLAIMED),
        ("b", CLAIMED),
        ("a", HELD),
        ("b", None),
        ("a", CLAIMED),
        ("a", None),
        ("b", CLAIMED),
    ]
    assert [read_all(claims, [record]).holder(FILTER) for record in log] == [*"aaaaa", None, "b"]


def test_other_filters_are_ignored() -> None:
    claims = ExclusiveClaims()
    claims.read("a", "a", HELD)
    claims.read("a", "$share/g/a", HELD)
    assert len(claims) == 0


class Node:
    """A gateway's view of the log, and its clients' requests."""

    def __init__(self) -> None:
        self.claims = ExclusiveClaims()
        self.position = 0


class Cluster(RuleBasedStateMachine):
    """Gateways with one log between them, each at its own pace. A client lives at one gateway."""

    def __init__(self) -> None:
        super().__init__()
        self.log: list[Record] = []
        self.nodes: list[Node] = []
        self.home: dict[str, Node] = {}
        self.asking: dict[str, int] = {}
        self.holding: set[str] = set()

    @initialize(count=st.integers(1, 3))
    def begin(self, count: int) -> None:
        self.nodes = [Node() for _ in range(count)]
        self.home = {f"c{n}": self.nodes[n % count] for n in range(4)}

    @rule(client=st.sampled_from(["c0", "c1", "c2", "c3"]))
    def subscribe(self, client: str) -> None:
        if client in self.asking:
            return  # its packets wait their turn
        self.log.append((client, CLAIMED))
        self.asking[client] = len(self.log)

    @rule(client=st.sampled_from(["c0", "c1", "c2", "c3"]))
    def decide(self, client: str) -> None:
        """At any time after its node has read the claim."""
        if client not in self.asking or self.home[client].position < self.asking[client]:
            return
        del self.asking[client]
        holder = self.home[client].claims.holder(FILTER)
        assert holder == client or client not in self.holding, "a renewal never fails"
        if holder is None:
            self.subscribe(client)
        elif holder == client:
            self.holding.add(client)
            self.log.append((client, HELD))
        else:
            self.log.append((client, None))

    @rule(data=st.data())
    @precondition(lambda self: self.holding - self.asking.keys())
    def unsubscribe(self, data: Any) -> None:
        client = data.draw(st.sampled_from(sorted(self.holding - self.asking.keys())))
        self.holding.discard(client)
        self.log.append((client, None))

    @rule(data=st.data())
    @precondition(lambda self: any(node.position < len(self.log) for node in self.nodes))
    def read(self, data: Any) -> None:
        node = data.draw(st.sampled_from([n for n in self.nodes if n.position < len(self.log)]))
        read_all(node.claims, [self.log[node.position]])
        node.position += 1

    @rule()
    def settle(self) -> None:
        while self.asking or any(node.position < len(self.log) for node in self.nodes):
            for node in self.nodes:
                rest = self.log[node.position :]
                node.position = len(self.log)
                read_all(node.claims, rest)
            for client in self.home:
                self.decide(client)
        holders = {node.claims.holder(FILTER) for node in self.nodes}
        expected: set[str | None] = {*self.holding} or {None}
        assert holders == expected
        for tombstones in (True, False):  # a later reader of the compacted log agrees
            last = {client: at for at, (client, _) in enumerate(self.log)}
            rest = [self.log[at] for at in sorted(last.values()) if tombstones or self.log[at][1] is not None]
            assert {read_all(ExclusiveClaims(), rest).holder(FILTER)} == expected

    @invariant()
    def never_two(self) -> None:
        assert len(self.holding) <= 1


TestCluster = Cluster.TestCase
