"""The data source `mqtt_messages`, which reads `tbmq.msg.all` and writes `tbmq.msg.inbox`.

Unlike `sluicemq.spark`, it runs Python for each message, but needs no connector.
"""
