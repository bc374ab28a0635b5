"""The command `python -m routing.replay`, which writes a replay (sluicemq.replay) to Kafka.

run  a resumable replay into Kafka topics
job  the command line

Nothing here writes to a Kafka topic that gateways read.
"""
