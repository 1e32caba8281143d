"""Lets the Go tests operate redis-py. ../clients/driver_test.go describes the protocol."""

from __future__ import annotations

import json
import sys
from typing import Any

from redis import Redis
from redis.cluster import ClusterNode, RedisCluster
from redis.exceptions import RedisClusterException, RedisError
from redis.lock import Lock
from redis.sentinel import Sentinel

LOCK_SECONDS = 3600


def text(reply: object) -> str:
    """Undoes redis-py's conversion of a reply."""
    return "OK" if reply is True else str(reply)


class Operations:
    """What the tests can ask for."""

    def __init__(self, mode: str, addresses: list[str]) -> None:
        nodes = [(host, int(port)) for host, port in (address.split(":") for address in addresses)]
        self.client: Redis[str] | RedisCluster[str]
        if mode == "cluster":
            # With dynamic startup nodes, redis-py 4.3 never recovers if the first node in its list
            # dies: it fails to copy its own options ("cannot pickle '_thread.lock' object").
            seeds = [ClusterNode(*node) for node in nodes]
            self.client = RedisCluster(startup_nodes=seeds, dynamic_startup_nodes=False, decode_responses=True)
        elif mode == "sentinel":
            self.client = Sentinel(nodes, min_other_sentinels=1).master_for("mymaster", decode_responses=True)
        else:
            self.client = Redis(*nodes[0], decode_responses=True)
        self.locks: dict[str, Lock] = {}

    def send(self, command: list[str]) -> str:
        return text(self.client.execute_command(*command))

    def pipeline(self, commands: list[list[str]], transaction: bool = False) -> list[str]:
        pipeline = self.client.pipeline(transaction=transaction)
        for command in commands:
            pipeline.execute_command(*command)
        return [text(reply) for reply in pipeline.execute()]

    def transaction(self, commands: list[list[str]]) -> list[str]:
        return self.pipeline(commands, transaction=True)

    def scan(self, pattern: str) -> list[str]:
        return list(self.client.scan_iter(match=pattern))

    def acquire(self, name: str) -> bool:
        lock = self.client.lock(name, timeout=LOCK_SECONDS)
        if acquired := lock.acquire(blocking=False):
            self.locks[name] = lock
        return bool(acquired)

    def extend(self, name: str) -> None:
        self.locks[name].extend(1)

    def release(self, name: str) -> None:
        self.locks.pop(name).release()


def main() -> None:
    _library, mode, *addresses = sys.argv[1:]
    operations = Operations(mode, addresses)
    for line in sys.stdin:
        name, *args = json.loads(line)
        response: dict[str, Any]
        try:
            response = {"result": getattr(operations, name)(*args)}
        except (RedisError, RedisClusterException) as error:
            response = {"error": repr(error)}
        print(json.dumps(response), flush=True)


if __name__ == "__main__":
    main()
