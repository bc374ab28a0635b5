"""An edge node whose payloads are encoded by pysparkplug, an independent implementation of Sparkplug B."""

import functools
import importlib
import sys

from tests.packages import installed


@functools.cache
def library():
    """It requires an older paho-mqtt than the tests, so it is installed by itself. Only its encoder is used."""
    sys.path.append(str(installed("pysparkplug==0.6.1", "--no-deps")))
    return importlib.import_module("pysparkplug")


class Encoder:
    """Each method returns a topic and a payload. Data has only aliases and values."""

    def __init__(self, at_ms, node="n", group="g"):
        self.at_ms, self._node, self._group = at_ms, node, group
        self._seq, self._aliases = 0, {}

    def birth(self, metrics, device=None):
        """`metrics` is name → (data type, value). Aliases count up from the node's birth."""
        if device is None:
            self._seq, self._aliases = 0, {}
        encoded = []
        for name, (kind, value) in metrics.items():
            alias, datatype = self._aliases[device, name] = len(self._aliases), library().DataType[kind]
            encoded.append(library().Metric(self.at_ms, name, datatype, value=value, alias=alias))
        return self._message("BIRTH", device, encoded)

    def data(self, values, device=None):
        encoded = []
        for name, value in values.items():
            alias, datatype = self._aliases[device, name]
            encoded.append(library().Metric(self.at_ms, None, datatype, value=value, alias=alias))
        return self._message("DATA", device, encoded)

    def _message(self, kind, device, metrics):
        letter = "D" if device else "N"
        payload = getattr(library(), letter + kind.title())(self.at_ms, self._seq, tuple(metrics))
        self._seq = (self._seq + 1) % 256
        topic = "/".join(filter(None, ("spBv1.0", self._group, letter + kind, self._node, device)))
        return topic, payload.encode(include_dtypes=kind == "BIRTH")
