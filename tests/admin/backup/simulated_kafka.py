"""Lists in place of Kafka's partitions, and readers that let the cluster run before every request."""

from collections import defaultdict
from types import SimpleNamespace

from sluicemq.contracts.partitioner import partition_of
from sluicemq.kafka_io import Message
from sluicemq.kafka_io.batches import last_per_key


class Partitions:
    """The writers' side. Writes within one step are a transaction, since a reader would wait for an open one."""

    def __init__(self):
        self.logs = {}
        self.committed = defaultdict(dict)

    def create(self, topic, partitions):
        self.logs.setdefault(topic, [[] for _ in range(partitions)])

    def watch(self, _destinations, _topics):
        pass

    def produce(self, topic, value, key, headers=(), partition=-1, _on_delivery=None):
        if partition < 0:
            partition = partition_of(key, len(self.logs[topic]))
        log = self.logs[topic][partition]
        log.append(Message(topic, partition, len(log), key, value, list(headers)))

    def read(self, topic, partition, start=0, end=None):
        return [record for record in self.logs[topic][partition][start:end] if record is not None]

    def consume(self, group, topic, partition, most):
        """Read and commit a group's next records."""
        start, _ = self.committed[group].get((topic, partition), (0, ""))
        records = self.read(topic, partition, start, start + most)
        self.committed[group][topic, partition] = start + len(records), ""
        return records

    def compact(self, topic, partition):
        log = self.logs[topic][partition]
        kept = {record.offset(): record for record in last_per_key([self.read(topic, partition)])}
        log[:] = map(kept.get, range(len(log)))


class Readers:
    """Stands in for `Offsets`, `RangeReader` and `Inspector`. Not even one request sees a single moment."""

    def __init__(self, partitions, pause, compacted):
        self._kafka, self._pause, self._compacted = partitions, pause, compacted

    def end(self, topic, partition=0):
        self._pause()
        return len(self._kafka.logs[topic][partition])

    def ends(self, topic):
        return {number: self.end(topic, number) for number in range(len(self._kafka.logs[topic]))}

    def ends_of(self, partitions):
        return {partition: self.end(*partition) for partition in partitions}

    def starts(self, topic):
        return dict.fromkeys(self.ends(topic), 0)

    def records(self, topic, partition, start, end):
        self._pause()
        if start == 0 and topic in self._compacted:  # at the worst moment: the reader has chosen its end
            self._kafka.compact(topic, partition)
        return self._kafka.read(topic, partition, start, end)

    def latest(self, *where):
        return last_per_key([self.records(*where)])

    def names(self, prefix):
        self._pause()
        return [name for name in self._kafka.logs if name.startswith(prefix)]

    def groups(self, names):
        self._pause()
        return [SimpleNamespace(offsets=dict(self._kafka.committed[name])) for name in names]

    def describe(self, _names):
        return {}

    def close(self):
        pass
