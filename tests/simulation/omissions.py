"""Keeps some of a client's packets from its socket."""


def omit_packets(client, is_omitted):
    """From now on. `is_omitted` takes an encoded packet."""
    data_to_send = client.core.data_to_send
    client.core = _Filtered(client.core, lambda: [frame for frame in data_to_send() if not is_omitted(frame)])


class _Filtered:
    """A client's core with another `data_to_send`."""

    def __init__(self, core, data_to_send):
        self._core, self.data_to_send = core, data_to_send

    def __getattr__(self, name):
        return getattr(self._core, name)
