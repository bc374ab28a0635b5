"""MQTT messages as a DataFrame: read from `tbmq.msg.all`, written to `tbmq.msg.inbox`.

filters, selection, publishing      native expressions, for `sluicemq.spark`
datasource, readers, rows, writer   the data source `mqtt_messages`, which runs Python but needs no connector
inbox                               what both writers check first
"""
