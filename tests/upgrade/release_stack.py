"""Runs an earlier release's embedded stack, in its own environment. Each input line is a command for one part."""

import json
import signal
import sys
from dataclasses import replace
from pathlib import Path

from admin.stack import embedded


def main(data, options):
    if spool := options.pop("spool", None):
        options |= {"edges": 1, "customize": lambda part: with_spool(part, spool)}
    if "integrations" in options:
        options["integrations"] = Path(options["integrations"])
    with embedded.embedded_stack(embedded.StackOptions(data, **options)) as stack:
        ports = [address.port for address in stack.mqtt]
        answer([embedded.__file__, ports, stack.kafka, stack.store, stack.supervisor.names])
        for line in sys.stdin:
            command, name = line.split()
            COMMANDS[command](stack.supervisor, name)
            answer(stack.restarts(name))


def with_spool(part, spool):
    return replace(part, command=[*part.command, "--spool", spool]) if part.name == "edge1" else part


def stop_part(supervisor, name):
    if hasattr(supervisor, "stop_part"):
        supervisor.stop_part(name)
        return
    supervised = supervisor._parts[name]  # Release 9f661f1 can only stop all.
    supervised.stopping.set()
    supervised.process.stop(supervised.part.patience)
    supervised.thread.join()


def start_gateway(supervisor, name):
    supervisor.start(supervisor._parts[name].part)
    supervisor.wait_for(name, "ROUTED", 180)


def answer(value):
    print(json.dumps(value), flush=True)  # noqa: T201


COMMANDS = {
    "stop": stop_part,
    "freeze": lambda supervisor, name: supervisor.signal(name, signal.SIGSTOP),
    "start": start_gateway,
}

if __name__ == "__main__":
    main(Path(sys.argv[1]), json.loads(sys.argv[2]))
