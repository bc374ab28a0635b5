"""Runs the chaos run's clients in a thread while a scenario does its harm, and applies their verdict."""

import asyncio
import secrets
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import rich

from tests.chaos.context import RunContext, StuckError, until
from tests.chaos.history import NEVER, Failure, History, Node
from tests.chaos.plan import APPLICATIONS_FILTER, Options
from tests.chaos.report import first_violations, verdict_table, write_history
from tests.chaos.timeline import Timeline
from tests.chaos.verdict import judge
from tests.chaos.workload import Workload
from tests.hosts.certificates import client_context
from tests.hosts.commands import wait_for
from tests.hosts.recipe import GATEWAYS, H3, PASSWORD, SLUICEMQ

BALANCERS = {host.name: Node(host.address, 8883) for host in GATEWAYS}
"""Each stands for its host's gateway, which it prefers."""


class Traffic:
    """The scenario's view of the running clients."""

    def __init__(self, context):
        self.history, self.timeline = context.history, context.timeline
        self.has_begun, self.is_over = threading.Event(), threading.Event()
        self.has_failed = False
        self._workload = Workload(context)

    def run(self):
        """Block until the scenario is over and the clients have drained."""
        try:
            asyncio.run(self._workload.run(self._scenario))
        finally:
            self.has_begun.set()

    @contextmanager
    def failure(self, hosts, *roles):
        """Tell the verdict that these roles of these hosts have failed, until messages flow after the block."""
        failures = [Failure(role, host.name, self.timeline.now()) for host in hosts for role in roles]
        self.history.failures += failures
        yield
        self.wait_flowing()
        for failure in failures:
            failure.ended_at = self.timeline.now()

    def wait_flowing(self, seconds=180):
        """Wait until each publisher has sent a new message that has reached a subscriber."""
        since, published = self.timeline.now(), self.history.published

        def is_flowing():
            for client in self._workload.clients:
                if topics := getattr(client.plan, "topics", ()):
                    sent = (
                        message
                        for topic, _ in topics
                        for message in published[topic]
                        if message.sent_at > since
                    )
                    assert any(message.delivered_at < NEVER for message in sent), f"none of {client.name}"
            return True

        wait_for("new messages", is_flowing, seconds)
        self.timeline.announce(f"Messages flow after {self.timeline.now() - since:.1f} s")

    def disconnected(self):
        """The clients that have lost or left a connection."""
        return [client.name for client in self._workload.clients if client.visits[0].ended_at < NEVER]

    async def _scenario(self):
        self.has_begun.set()
        await until(self.is_over.is_set)
        if self.has_failed:
            raise StuckError("the scenario has failed")


@contextmanager
def checked_traffic(results, nodes=BALANCERS, *, is_roaming=True):
    """Run clients with TLS and passwords for the length of a block, and fail if they saw a guarantee broken."""
    # Four publishers are the fewest that reach every kind of subscriber.
    options = Options(
        publishers=4, rate=1, calm=3, is_roaming=is_roaming, namespace=f"x{secrets.token_hex(2)}"
    )
    if is_roaming:
        H3.sh(f"{SLUICEMQ} share create '{options.scoped(APPLICATIONS_FILTER)}'")
    timeline, history = Timeline(results / "timeline.log", print), History(nodes)
    traffic = Traffic(
        RunContext(options, timeline, history, tls=client_context(), password=PASSWORD.encode())
    )
    with ThreadPoolExecutor() as pool:
        running = pool.submit(traffic.run)
        try:
            traffic.has_begun.wait()
            assert history.began_at < NEVER, timeline.violations
            traffic.wait_flowing()
            yield traffic
        except BaseException:
            traffic.has_failed = True
            raise
        finally:
            traffic.is_over.set()
            running.result()
            timeline.close()
            write_history(history, results / "history.json")
    verdict = judge(history)
    rich.print(verdict_table(verdict))
    violations = [*timeline.violations, *first_violations(verdict)]
    assert not violations, "\n".join(violations)
