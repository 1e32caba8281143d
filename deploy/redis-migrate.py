#!/usr/bin/env python3
"""Check a Redis server before it is copied to Ringfort, or verify the copy.

Both commands only read, in small pages. They exit with 1 if they find a problem, and with 2 if they
cannot finish. docs/redis/migrate.md has the whole procedure.
"""

from __future__ import annotations

import argparse
import sys
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

import redis

PAGE = 200
# A copied TTL is late by the time that its command has waited in the copying program.
TTL_TOLERANCE_MS = 60_000
SCANS = {"hash": "HSCAN", "set": "SSCAN", "zset": "ZSCAN"}
TYPES = {"string", "list", "stream", *SCANS}
# Only replicas and the copying program send these.
REPLICATION = {"psync", "replconf", "sync"}

Element = tuple[bytes, ...]


class Key(NamedTuple):
    name: bytes
    type: str  # "none" if it does not exist
    ttl_ms: int  # negative if it has none


class Database:
    """One database of either server. Replies are raw, so both are compared byte for byte."""

    def __init__(self, url: str, number: int = 0) -> None:
        if "db" in redis.connection.parse_url(url):  # it would take precedence, and hide the other databases
            raise ValueError("a URL names a database; remove its ending, such as /0, because all databases are read")
        self.number = number
        self.client: Any = redis.Redis.from_url(url, db=number, socket_timeout=60)
        self.client.response_callbacks.clear()
        self.call = self.client.execute_command

    def call_all(self, commands: Iterable[tuple[Any, ...]]) -> list[Any]:
        """Send a pipeline. The reply is None for a key whose type has just changed."""
        pipeline = self.client.pipeline(transaction=False)
        for command in commands:
            pipeline.execute_command(*command)
        replies = pipeline.execute(raise_on_error=False)
        for reply in replies:
            if isinstance(reply, Exception) and not str(reply).startswith("WRONGTYPE"):
                raise reply
        return [None if isinstance(reply, Exception) else reply for reply in replies]

    def info(self, section: str) -> dict[str, str]:
        lines = self.call("INFO", section).decode().splitlines()
        return dict(line.split(":", 1) for line in lines if ":" in line)

    def used_databases(self) -> list[int]:
        return [int(name.removeprefix("db")) for name in self.info("keyspace")]

    def pages(self) -> Iterator[list[Key]]:
        cursor = None
        while cursor != b"0":
            cursor, names = self.call("SCAN", cursor or 0, "COUNT", PAGE)
            yield self.describe(list(dict.fromkeys(names)))

    def describe(self, names: list[bytes]) -> list[Key]:
        types = self.call_all(("TYPE", name) for name in names)
        ttls = self.call_all(("PTTL", name) for name in names)
        return [Key(name, kind.decode(), ttl) for name, kind, ttl in zip(names, types, ttls)]

    def elements(self, keys: Iterable[Key]) -> Iterator[tuple[Key, Element]]:
        """Yield the contents of keys. Each round trip reads one more page of every key."""
        positions: dict[Key, Any] = {key: 0 for key in keys if key.type in TYPES}
        while positions:
            reading, positions = positions, {}
            replies = self.call_all(page_command(key, at) for key, at in reading.items())
            for (key, at), reply in zip(reading.items(), replies):
                if reply is None:
                    continue
                found, following = parse_page(key, at, reply)
                yield from ((key, element) for element in found)
                if following is not None:
                    positions[key] = following

    def contents(self, keys: list[Key]) -> dict[bytes, Any]:
        """Return the data of keys in a form that is equal on both servers."""
        found: dict[bytes, list[Any]] = {key.name: [] for key in keys}
        for key, element in self.elements(keys):
            found[key.name].append((element[0], float(element[1])) if key.type == "zset" else element)
        streams = [key.name for key in keys if key.type == "stream"]
        for name, groups in zip(streams, self.call_all(("XINFO", "GROUPS", name) for name in streams)):
            for group in groups or []:
                fields = dict(pairs(group))
                found[name].append([fields[field] for field in (b"name", b"pending", b"last-delivered-id")])
        return {key.name: set(found[key.name]) if key.type in SCANS else found[key.name] for key in keys}

    def about(self, key: Key, problem: str) -> str:
        shown = repr(key.name[:100])[1:]  # without control characters
        return f"database {self.number}, key {shown}: {problem}"


def pairs(items: list[Any]) -> list[Any]:
    return list(zip(items[::2], items[1::2]))


def page_command(key: Key, at: Any) -> tuple[Any, ...]:
    if key.type == "string":
        return "GET", key.name
    if key.type == "list":
        return "LRANGE", key.name, at, at + PAGE - 1
    if key.type == "stream":
        return "XRANGE", key.name, at or "-", "+", "COUNT", PAGE
    return SCANS[key.type], key.name, at, "COUNT", PAGE


def parse_page(key: Key, at: Any, reply: Any) -> tuple[list[Element], Any]:
    """Return the elements of a page, and the next position or None."""
    if key.type == "string":
        return [(reply,)], None
    if key.type == "list":
        return [(item,) for item in reply], at + PAGE if len(reply) == PAGE else None
    if key.type == "stream":
        entries = [(entry_id, *fields) for entry_id, fields in reply]
        return entries, b"(" + entries[-1][0] if len(entries) == PAGE else None
    cursor, items = reply
    found = [(item,) for item in items] if key.type == "set" else pairs(items)
    return found, None if cursor == b"0" else cursor


def note(text: str) -> None:
    print("note:", text)


def read_limits(target: Database) -> dict[str, int]:
    limits = {name: int(value) for name, value in target.info("limits").items()}
    if not limits:
        raise ValueError("the target reports no limits; it must be the plain port of a current Ringfort node")
    return limits


def check_commands(source: Database, target: Database) -> Iterator[str]:
    supported = {name.decode() for name in target.call("COMMAND", "LIST")}
    used = {name.removeprefix("cmdstat_") for name in source.info("commandstats")}
    for name in sorted(used - supported - REPLICATION):
        [description] = source.call("COMMAND", "INFO", name)
        if description and b"write" in description[2]:
            yield f"command {name.upper()}: Ringfort does not have it, and it would stop the copy"
        else:
            note(f"command {name.upper()}: a client has sent it, and Ringfort does not have it")
    if int(source.info("memory").get("number_of_functions", 0)):
        yield "the source has functions, which Ringfort does not support"


def check_keys(db: Database, keys: list[Key], limits: dict[str, int]) -> Iterator[str]:
    for key in keys:
        if not 0 < len(key.name) <= limits["max_key_bytes"]:
            yield db.about(key, f"a key must have 1 to {limits['max_key_bytes']} bytes, not {len(key.name)}")
        if key.type not in TYPES and key.type != "none":
            yield db.about(key, f"Ringfort does not have the type {key.type}")
        if key.ttl_ms > 1000 * limits["max_ttl_seconds"]:
            note(db.about(key, f"its TTL will be capped at {limits['max_ttl_seconds']} seconds"))

    strings = [key for key in keys if key.type == "string"]
    sizes = db.call_all(("STRLEN", key.name) for key in strings)
    starts = db.call_all(("GETRANGE", key.name, 0, 3) for key in strings)
    for key, size, start in zip(strings, sizes, starts):
        if size and size > limits["max_value_bytes"]:
            yield db.about(key, f"its value has {size} bytes, and max-value-bytes is {limits['max_value_bytes']}")
        if start == b"HYLL":
            yield db.about(key, "it is a HyperLogLog, which Ringfort does not support")

    for key, element in db.elements(key for key in keys if key.type != "string"):
        size = sum(map(len, element))
        if size > limits["max_element_bytes"]:
            yield db.about(key, f"an element has {size} bytes, and the limit is {limits['max_element_bytes']}")
        elif key.type in ("hash", "set") and len(element[0]) > limits["max_name_bytes"]:
            yield db.about(key, f"a field or member has {len(element[0])} bytes, and the limit is {limits['max_name_bytes']}")


def check(source_url: str, target_url: str) -> Iterator[str]:
    source, target = Database(source_url), Database(target_url)
    limits = read_limits(target)
    yield from check_commands(source, target)
    for number in source.used_databases():
        if number >= limits["databases"]:
            yield f"database {number}: Ringfort has only {limits['databases']} databases"
        elif Database(target_url, number).call("RANDOMKEY") is not None:
            yield f"database {number}: the target is not empty, so the copy would be mixed with its keys"
        db = Database(source_url, number)
        for keys in db.pages():
            yield from check_keys(db, keys, limits)


def same_ttl(original: Key, copy: Key, longest_ms: int) -> bool:
    if original.ttl_ms < 0 or copy.ttl_ms < 0:
        return original.ttl_ms == copy.ttl_ms
    capped = longest_ms * 99 // 100  # a capped TTL has been running since it was copied
    return abs(min(original.ttl_ms, capped) - min(copy.ttl_ms, capped)) <= TTL_TOLERANCE_MS


def verify_database(source: Database, target: Database, longest_ms: int) -> Iterator[str]:
    compared = 0
    for originals in source.pages():
        originals = [key for key in originals if key.type != "none"]
        copies = target.describe([key.name for key in originals])
        wanted, found = source.contents(originals), target.contents(copies)
        compared += len(originals)
        for original, copy in zip(originals, copies):
            if original.type == copy.type and wanted[original.name] == found[copy.name]:
                if not same_ttl(original, copy, longest_ms):
                    yield source.about(original, f"its TTL is {original.ttl_ms} ms, but {copy.ttl_ms} ms in the copy")
            elif source.call("EXISTS", original.name):  # otherwise it has just expired
                yield source.about(original, "it is missing in the copy" if copy.type == "none" else "its copy differs")
    for copies in target.pages():
        for original, copy in zip(source.describe([key.name for key in copies]), copies):
            expires_late = 0 <= copy.ttl_ms < TTL_TOLERANCE_MS
            if original.type == "none" and copy.type != "none" and not expires_late:
                yield target.about(copy, "it exists only in the copy")
    print(f"database {source.number}: compared {compared} keys")


def verify(source_url: str, target_url: str) -> Iterator[str]:
    longest_ms = 1000 * read_limits(Database(target_url))["max_ttl_seconds"]
    for number in Database(source_url).used_databases():
        yield from verify_database(Database(source_url, number), Database(target_url, number), longest_ms)


def main() -> int:
    commands = {"check": check, "verify": verify}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("command", choices=commands)
    parser.add_argument("source", help="URL of the Redis server, without a database: redis://HOST:PORT")
    parser.add_argument("target", help="URL of a plain Redis port of Ringfort, also without a database")
    args = parser.parse_args()
    problems = 0
    try:
        for problem in commands[args.command](args.source, args.target):
            problems += 1
            print("problem:", problem)
    except (redis.RedisError, ValueError) as error:
        print(f"could not {args.command} all keys: {error}", file=sys.stderr)
        return 2
    print(f"{problems} problems found")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
