"""The worker of `sluicemq integrate`. A bridge or webhook is an MQTT client with an APPLICATION's session (ADR 58).

receiver ─► retry_queue ─► sender, or webhook ─► the target
                │
              policy       whose fault a refusal is (ADR 58); `refusals` classifies the answers

integration, session   the side that faces SluiceMQ
subscriber             subscribes filter by filter
"""
