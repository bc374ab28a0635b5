"""Finds out whether a Redis server has the commands that the store needs, and allows them to this user.

It tries each command on a key that does not exist. Managed services disable ACL and CONFIG, rename commands, and need
not report their real version, so asking them would not do.
"""

from collections.abc import Callable, Iterator
from typing import Any

import redis
from redis.cluster import RedisCluster
from redis.exceptions import NoPermissionError

_READS = ("EVAL return 1 key", "HGET key f", "HGETALL key", "HMGET key f", "XRANGE key - +", "ZRANGE key 0 0")
"""What loads a position or a backlog."""
_OTHERS = (
    "EXISTS key",
    "SCAN 0 COUNT 1",
    "XADD key NOMKSTREAM * f v",
    "XDEL key 1",
    "XLEN key",
    "XTRIM key MINID 0",
    "ZADD key XX 0 m",
    "ZCARD key",
    "ZCOUNT key 0 0",
    "ZRANGEBYSCORE key 0 0",
    "ZREM key m",
    "ZREMRANGEBYRANK key 0 0",
    "ZREMRANGEBYSCORE key 0 0",
    "ZSCORE key m",
    # These two create the key, so DEL comes last.
    "HINCRBY key f 0",
    "HSET key f 0",
    "DEL key",
)
_NEW_SYNTAX = "XRANGE key (1 +"
"""Came with `XTRIM MINID` in Redis 6.2. An older XTRIM accepts any arguments for a key that does not exist."""
_MANY_ARGUMENTS = 10_000
_PARTITIONS = 1_024  # enough hash tags to reach every node of a cluster that has a partition


def unmet_requirement(client: Any, key_of: Callable[[int], str], *, writes: bool) -> str | None:
    """What a server lacks, with the remedy; None if nothing. Raises `redis_client.FAILURES`.

    Args:
        client: Of a server, or of a cluster, whose nodes each have their own ACL.
        key_of: An unused key of a partition.
        writes: Whether to check for the sink, or only for reading backlogs.
    """
    for server, key in _servers(client, key_of):
        if writes and "Invalid stream ID" in str(_error(server, _NEW_SYNTAX, key)):
            return "it is older than Redis 6.2; upgrade it, or use Valkey or PostgreSQL"
        commands = _READS + _OTHERS if writes else _READS
        errors = {command.split()[0]: _error(server, command, key) for command in commands}
        errors["MULTI or EXEC"] = _transaction_error(server)
        if denied := [name for name, error in errors.items() if _is_denied(error)]:
            return (
                f"it denies or lacks {', '.join(denied)} for the keys {key.partition(':')[0]}:*; "
                "give its user the ACL rule in docs/persistence.md#redis-requirements"
            )
        if writes and (error := _long_request_error(server, key)):
            return (
                f"it refuses a request with {_MANY_ARGUMENTS:,} arguments ({error}), and a batch can have ten times as"
                " many; ElastiCache Serverless has such a limit: use a node-based cluster, or PostgreSQL"
            )
    return None


def _servers(client: Any, key_of: Callable[[int], str]) -> Iterator[tuple[Any, str]]:
    if not isinstance(client, RedisCluster):
        yield client, key_of(0)
        return
    cluster: Any = client
    keys = {cluster.get_node_from_key(key).name: key for key in map(key_of, range(_PARTITIONS))}
    for key in keys.values():
        yield cluster.get_redis_connection(cluster.get_node_from_key(key)), key


def _error(server: Any, command: str, key: str) -> Exception | None:
    try:
        server.execute_command(*(key if word == "key" else word for word in command.split()))
    except redis.ResponseError as error:
        return error
    return None


def _long_request_error(server: Any, key: str) -> Exception | None:
    """Only an error that the same script does not get with few arguments."""
    script = "EVAL return 1 key"
    error = _error(server, script + " x" * _MANY_ARGUMENTS, key)
    return None if error is None or _error(server, script, key) else error


def _transaction_error(server: Any) -> Exception | None:
    try:
        server.pipeline(transaction=False).execute_command("MULTI").execute_command("EXEC").execute()
    except redis.ResponseError as error:
        return error
    return None


def _is_denied(error: Exception | None) -> bool:
    """A server checks this first. Any other error, such as that of a full server, shows that the command is allowed."""
    return isinstance(error, NoPermissionError) or "NOPERM" in str(error) or "unknown command" in str(error)
