"""Turns a run into text: its first violation with a short timeline, or everything that has happened."""

import re
from collections import Counter
from functools import partial
from operator import itemgetter

from tests.simulation.kafka.broker import broker

_MESSAGE = re.compile(r"[\w/-]+#\d+")
_CLIENT = re.compile(r"\b(?:app|backend|bystander|clean|device|member|publisher|will)(?:-\w+)*")
_TIME = re.compile(r"(\d+\.\d) s")
_CONNECTION = re.compile(
    r"CONNECT|CONNACK|SUB|dropped|disconnected|abandoned|closed|failed|given up|lets|sent a"
)
_AROUND = 10
"""So many of a client's events are shown."""
_LINE = 200


def explain(run, violation):
    """The violated guarantee, what happened to its message or client, and how many other violations there are."""
    counts = Counter(f"{other.guarantee} ({other.kind})" for other in run.violations)
    return "\n".join(
        (
            f"VIOLATED: {violation.guarantee}: {violation.text}"
            + (violation.tenant and f" [{violation.tenant}]"),
            *(
                _line(at, text)[:_LINE]
                for at, text in _timeline(run.seen_by(violation.tenant), violation.text)
            ),
            *(f"Also: {other.guarantee}: {other.text}" for other in _first_of_other_kinds(run, violation)),
            f"All violations: {', '.join(f'{count} of {name}' for name, count in counts.items())}",
        )
    )


def _first_of_other_kinds(run, violation):
    firsts = {(other.guarantee, other.kind): other for other in reversed(run.violations)}
    del firsts[violation.guarantee, violation.kind]
    return reversed(firsts.values())


def everything(run):
    """All events, logs and Kafka records, in the order of time."""
    events = sorted([*run.events, *_records(run, lambda _: True, _in_full)], key=itemgetter(0))
    return "".join(f"{_line(at, text)}\n" for at, text in events)


def message_in(violation):
    """The name of the message that a violation's text is about; None if it is about none."""
    return found[0] if (found := _MESSAGE.search(violation)) else None


def has_message(entry, name):
    """Whether a Kafka record carries a message. A payload is the message's name."""
    return f" {name} ".encode() in (entry.value or b"")


def _in_full(entry):
    return f"{entry.key} {entry.value} {entry.headers}"


def _line(at, text):
    return f"{at:9.3f} s  {text}"


def _timeline(run, violation):
    shown = [event for event in run.events if event[1].startswith("FAULT") or " CRITICAL: " in event[1]]
    if message := message_in(violation):
        named = re.compile(rf"{re.escape(message)}\b")
        shown += [event for event in run.events if named.search(event[1]) and "Waiting for" not in event[1]]
        shown += _records(run, partial(has_message, name=message), lambda entry: f"key {entry.key}")
    about = _TIME.search(violation)
    shown += _of_clients(run, _clients_in(run, violation), float(about[1]) if about else run.events[-1][0])
    return sorted(set(shown), key=itemgetter(0))


def _clients_in(run, violation):
    """Those that it names, and the members of a share group that it names."""
    members = (
        session.client
        for session in run.history.sessions
        if any(
            change.filter.startswith("$share/") and change.filter in violation for change in session.changes
        )
    )
    return {*_CLIENT.findall(violation), *members}


def _of_clients(run, clients, about):
    events = [
        (at, text)
        for at, text in run.events
        if re.split("[/@]", text, maxsplit=1)[0] in clients and (_CONNECTION.search(text) or " its " in text)
    ]
    return sorted(events, key=lambda event: abs(event[0] - about))[:_AROUND]


def _records(run, is_wanted, describe):
    for topic in broker.topics.values():
        for partition in topic.partitions:
            for entry in filter(is_wanted, partition.journal):
                if not entry.is_marker:
                    state = "" if entry.is_committed else " aborted"
                    place = f"KAFKA {topic.name} {partition.number}@{entry.offset}{state}"
                    yield entry.appended_at - run.began_at, f"{place} {describe(entry)}"
