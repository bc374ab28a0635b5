"""The session sink: stores the unacknowledged messages of `tbmq.msg.persisted`.

records      decodes Arrow rows into messages and events
columns      reads the same rows by column
cancelling   leaves out the messages that those rows also acknowledge
folding      folds each Kafka partition of a batch and writes it (runs in Spark's Python workers)
look_ahead   leaves out those that later rows of the batch acknowledge
read_ahead   drains a full store by applying later acknowledgements early
store        store settings and positions
destination  the supervisor's interface to the store
"""
