"""Faults of a real store: a write that fails at a chosen command, a return to an earlier state, and no free memory."""

import redis
from sqlalchemy import delete, event, insert, select

from sluicemq.stores.tables import METADATA

_FAILING = """
local server, left = redis, %d
local function failing(call)
  return function(...)
    left = left - 1
    if left < 0 then return call('NO-SUCH-COMMAND') end
    return call(...)
  end
end
local redis = {call = failing(server.call), pcall = failing(server.pcall)}
"""


class RedisFaults:
    commands_left = None
    """Each script fails after this many commands."""
    loses_reply = False

    def __init__(self, store):
        self._client, self._pattern = store._client, f"{store._prefix}:*"
        self._eval, self._client.eval = self._client.eval, self._failing_eval
        self._client.config_set("appendfsync", "no")  # an fsync for each command would dominate

    def _failing_eval(self, script, *arguments):
        if self.commands_left is not None:
            script = _FAILING % self.commands_left + script
        reply = self._eval(script, *arguments)
        if self.loses_reply:
            raise redis.TimeoutError("no reply")
        return reply

    def set_full(self, is_full):
        self._client.config_set("maxmemory", int(is_full))

    def copy(self):
        return {key: self._client.dump(key) for key in self._client.keys(self._pattern)}

    def restore(self, copy):
        for key in self._client.keys(self._pattern):
            self._client.delete(key)
        for key, value in copy.items():
            self._client.restore(key, 0, value)


class SqlFaults:
    commands_left = None
    """Statements fail after this many."""

    def __init__(self, store):
        self._engine = store._writer
        event.listen(store._engine, "before_cursor_execute", self._failing, retval=True)

    def _failing(self, _connection, _cursor, statement, parameters, *_):
        if self.commands_left is not None:
            self.commands_left -= 1
            if self.commands_left < 0:
                return f"NO SUCH {statement}", parameters
        return statement, parameters

    def set_full(self, is_full):
        """A full disk is one more failing statement."""

    def copy(self):
        with self._engine.begin() as connection:
            return {
                table: connection.execute(select(table)).mappings().all() for table in METADATA.sorted_tables
            }

    def restore(self, copy):
        with self._engine.begin() as connection:
            for table, rows in copy.items():
                connection.execute(delete(table))
                if rows:
                    connection.execute(insert(table), rows)
