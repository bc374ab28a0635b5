"""The embedded stack: Kafka, the router and the gateways as child processes of one supervisor.

`make venv` runs `java` before anything is installed, so that module imports the standard library only.
"""
