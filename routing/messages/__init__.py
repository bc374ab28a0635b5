"""The data source `mqtt_messages`: `tbmq.msg.all` with the headers as typed columns.

datasource   the Spark interface
rows         decodes a record into a row

Rows pass through Python. For large ranges or streams, use `routing.transforms.messages.read_messages`, which builds the
same columns from Spark's Kafka source with native expressions (docs/adr/0031-replay.md).
"""
