"""Builds histories with steady traffic, for the tests of deadlines and bounds."""

from tests.chaos.history import (
    DROPPED,
    Arrival,
    Change,
    Connection,
    Failure,
    History,
    Limits,
    Message,
    Node,
    Session,
)
from tests.chaos.verdict import judge

GROUP = "$share/g/t"
EVERYTHING = range(200)
NODES = {"gw1": Node("", 1), "gw2": Node("", 2), "edge1": Node("", 3, True, (1,))}


class Traffic:
    """Message n of 200 is published on `t` at 10 + n seconds, and reaches some subscriber within 0.1 s."""

    def __init__(self, qos=1, **limits):
        self.qos = qos
        self.messages = [
            Message("t", n, qos, 10 + n, ["gw1"], acknowledged_at=10.05 + n, delivered_at=10.1 + n)
            for n in EVERYTHING
        ]
        self.history = History(NODES, {"t": self.messages}, began_at=5, limits=Limits(**limits))

    def client(self, filter="t", qos=2, node="gw1", is_persistent=True, **fields):
        session = Session(f"c{len(self.history.sessions)}", is_persistent, **fields)
        self.history.sessions.append(session)
        return Client(self, session, min(qos, self.qos)).connect(1, node).change(filter, qos, 2)

    def fail(self, role, component, at, seconds=1):
        self.history.failures.append(Failure(role, component, at, at + seconds))

    def violations(self):
        return [case.violation for row in judge(self.history).rows.values() for case in row.violations]

    def result(self):
        """The number of violations, and that of the cases of each excuse."""
        excused = {}
        for row in judge(self.history).rows.values():
            excused |= {excuse: excused.get(excuse, 0) + count for excuse, count in row.excused.items()}
        return len(self.violations()), excused


class Client:
    def __init__(self, traffic, session, qos):
        self.traffic, self.session, self.qos, self.now = traffic, session, qos, 0

    def connect(self, at, node="gw1"):
        self.connection, self.now = Connection(node, at, at, self.session.is_persistent), at
        self.session.connections.append(self.connection)
        return self

    def leave(self, at, how=DROPPED):
        last = self.session.connections[-1]
        last.ended_at, last.closed_at, last.end = at, at, how
        return self

    def change(self, filter, qos, at):
        self.session.changes.append(Change(filter, qos, at, at + 0.01))
        return self

    def receive(self, numbers, at=0, pause=0.0, qos=None, **flags):
        """Each arrives as soon as possible, but not before `at`."""
        connection, level = len(self.session.connections) - 1, self.qos if qos is None else qos
        for number in numbers:
            self.now = max(self.now + 0.001, at, self.traffic.messages[number].delivered_at)
            self.session.arrivals.append(
                Arrival("t", number, level, self.now, connection, pause=pause, **flags)
            )
            self.now += pause
        return self
