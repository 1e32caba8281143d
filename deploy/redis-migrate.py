#!/usr/bin/env python3
"""Check a Redis server before it is copied to Ringfort, verify the copy, or repair it.

check and verify only read, in small pages. repair also changes the keys of the target that differ from
the stopped source. They exit with 1 if a problem remains, and with 2 if they cannot finish.
docs/redis/migrate.md has the whole procedure.
"""

from __future__ import annotations

import argparse
import sys
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

import redis

PAGE = 200
PIECE_BYTES = 1 << 20
# A copied TTL is late by the time that its command has waited in the copying program.
TTL_TOLERANCE_MS = 60_000
SCANS = {"hash": "HSCAN", "set": "SSCAN", "zset": "ZSCAN"}
ADDS = {"hash": "HSET", "set": "SADD", "zset": "ZADD", "list": "RPUSH"}
PARTS = {"hash": "field", "set": "member", "zset": "member", "list": "element", "stream": "entry"}
TYPES = {"string", "list", "stream", *SCANS}
# Replicas, the copying program and this script send these.
OWN_COMMANDS = {"psync", "replconf", "sync", "object|encoding"}
# The cut-over writes this key, and the clean-up deletes its copy.
MARKER = "moved:1"

Element = tuple[bytes, ...]
# The parts of a key, each by its kind and its name or index.
Contents = dict[tuple[str, Any], Any]


class Key(NamedTuple):
    name: bytes
    type: str  # "none" if it does not exist
    ttl_ms: int  # negative if it has none


class Difference(NamedTuple):
    key: Key  # as it is in the source
    text: str
    only_ttl: bool = False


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

    def groups(self, stream: bytes) -> list[dict[bytes, Any]]:
        return [dict(pairs(group)) for group in self.call("XINFO", "GROUPS", stream)]

    def contents(self, keys: list[Key]) -> dict[bytes, Contents]:
        """Return the data of keys in a form that is equal on both servers."""
        found: dict[bytes, Contents] = {key.name: {} for key in keys}
        for key, element in self.elements(keys):
            parts = found[key.name]
            if key.type == "string":
                parts["value", None] = element[0]
            elif key.type == "list":
                parts["element", len(parts)] = element[0]
            else:
                parts[PARTS[key.type], element[0]] = float(element[1]) if key.type == "zset" else element[1:]
        streams = [key.name for key in keys if key.type == "stream"]
        for name, groups in zip(streams, self.call_all(("XINFO", "GROUPS", name) for name in streams)):
            for group in groups or []:
                fields = dict(pairs(group))
                state = f"{fields[b'pending']} pending entries and the last ID {fields[b'last-delivered-id'].decode()}"
                found[name]["group", fields[b"name"]] = state
        return found

    def about(self, key: Key, problem: str) -> str:
        return f"database {self.number}, key {show(key.name)}: {problem}"


def show(name: bytes) -> str:
    return repr(name[:100])[1:]  # without control characters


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
    if target.info("cluster").get("cluster_enabled") == "1":
        raise ValueError("the target is a cluster port; use the plain port of a Ringfort node (--redis-listen)")
    limits = {name: int(value) for name, value in target.info("limits").items()}
    if not limits:
        raise ValueError("the target reports no limits; it must be the plain port of a current Ringfort node")
    return limits


def target_databases(url: str, limits: dict[str, int]) -> list[int]:
    """Return the databases of the target that have keys."""
    return [number for number in range(limits["databases"]) if Database(url, number).call("RANDOMKEY") is not None]


def check_commands(source: Database, target: Database) -> Iterator[str]:
    supported = {name.decode() for name in target.call("COMMAND", "LIST")}
    used = {name.removeprefix("cmdstat_") for name in source.info("commandstats")}
    for name in sorted(used - supported - OWN_COMMANDS):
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

    # RedisShake writes the scores of this encoding with %f.
    zsets = [key for key in keys if key.type == "zset"]
    encodings = db.call_all(("OBJECT", "ENCODING", key.name) for key in zsets)
    at_risk = {key for key, encoding in zip(zsets, encodings) if encoding == b"skiplist"}

    for key, element in db.elements(key for key in keys if key.type != "string"):
        if key in at_risk and float(f"{float(element[1]):f}") != float(element[1]):
            at_risk.remove(key)
            note(db.about(key, f"RedisShake will round scores such as {float(element[1])}, so the cut-over needs a repair"))
        size = sum(map(len, element))
        if size > limits["max_element_bytes"]:
            yield db.about(key, f"an element has {size} bytes, and the limit is {limits['max_element_bytes']}")
        elif key.type in ("hash", "set") and len(element[0]) > limits["max_name_bytes"]:
            yield db.about(key, f"a field or member has {len(element[0])} bytes, and the limit is {limits['max_name_bytes']}")


def check(source_url: str, target_url: str) -> Iterator[str]:
    source, target = Database(source_url), Database(target_url)
    limits = read_limits(target)
    yield from check_commands(source, target)
    for number in target_databases(target_url, limits):
        yield f"database {number}: the target is not empty, so the copy would be mixed with its keys"
    for number in source.used_databases():
        if number >= limits["databases"]:
            yield f"database {number}: Ringfort has only {limits['databases']} databases"
        db = Database(source_url, number)
        for keys in db.pages():
            yield from check_keys(db, keys, limits)


def same_ttl(original: Key, copy: Key, longest_ms: int) -> bool:
    if original.ttl_ms < 0 or copy.ttl_ms < 0:
        return original.ttl_ms == copy.ttl_ms
    capped = longest_ms * 99 // 100  # a capped TTL has been running since it was copied
    return abs(min(original.ttl_ms, capped) - min(copy.ttl_ms, capped)) <= TTL_TOLERANCE_MS


def first_difference(wanted: Contents, found: Contents) -> str:
    part = next(part for parts in (wanted, found) for part in parts if wanted.get(part) != found.get(part))
    kind, name = part
    what = "its value" if name is None else f"{kind} {show(name) if isinstance(name, bytes) else name}"
    if part not in found:
        return f"{what} is missing in the copy"
    if part not in wanted:
        return f"{what} exists only in the copy"
    original, copy = wanted[part], found[part]
    if isinstance(original, float):
        return f"{what} has the score {original}, but {copy} in the copy"
    if isinstance(original, str):
        return f"{what} has {original}, but {copy} in the copy"
    return f"{what} differs in the copy"  # values may be secret


def differences(source: Database, target: Database, longest_ms: int) -> Iterator[Difference]:
    compared = 0
    for originals in source.pages():
        originals = [key for key in originals if key.type != "none"]
        copies = target.describe([key.name for key in originals])
        wanted, found = source.contents(originals), target.contents(copies)
        compared += len(originals)
        for original, copy in zip(originals, copies):
            if original.type == copy.type and wanted[original.name] == found[copy.name]:
                if not same_ttl(original, copy, longest_ms):
                    yield Difference(original, f"its TTL is {original.ttl_ms} ms, but {copy.ttl_ms} ms in the copy", True)
            elif not source.call("EXISTS", original.name):
                continue  # it has just expired
            elif copy.type == "none":
                yield Difference(original, "it is missing in the copy")
            elif copy.type != original.type:
                yield Difference(original, f"it is a {original.type}, but a {copy.type} in the copy")
            else:
                yield Difference(original, first_difference(wanted[original.name], found[copy.name]))
    for copies in target.pages():
        for original, copy in zip(source.describe([key.name for key in copies]), copies):
            expires_late = 0 <= copy.ttl_ms < TTL_TOLERANCE_MS
            if original.type == "none" and copy.type != "none" and not expires_late:
                yield Difference(original, "it exists only in the copy")
    print(f"database {source.number}: compared {compared} keys")


def compare(source_url: str, target_url: str) -> Iterator[tuple[Database, Database, Difference]]:
    limits = read_limits(Database(target_url))
    for number in sorted({*Database(source_url).used_databases(), *target_databases(target_url, limits)}):
        source, target = Database(source_url, number), Database(target_url, number)
        for difference in differences(source, target, 1000 * limits["max_ttl_seconds"]):
            yield source, target, difference


def verify(source_url: str, target_url: str) -> Iterator[str]:
    for source, _, difference in compare(source_url, target_url):
        yield source.about(difference.key, difference.text)


def pieces(source: Database, key: Key) -> Iterator[list[Element]]:
    """Yield the elements of a key in pieces that each fit one write."""
    piece: list[Element] = []
    piece_bytes = 0
    for _, element in source.elements([key]):
        size = sum(map(len, element))
        if piece and (len(piece) == PAGE or piece_bytes + size > PIECE_BYTES):
            yield piece
            piece, piece_bytes = [], 0
        piece.append(element)
        piece_bytes += size
    if piece:
        yield piece


def write_piece(target: Database, key: Key, piece: list[Element]) -> None:
    if key.type == "string":
        target.call("SET", key.name, piece[0][0])
    elif key.type == "stream":
        target.call_all(("XADD", key.name, *entry) for entry in piece)
    else:
        step = -1 if key.type == "zset" else 1  # ZADD takes the score first
        target.call(ADDS[key.type], key.name, *(word for element in piece for word in element[::step]))


def copy_stream_state(source: Database, target: Database, stream: bytes) -> None:
    """Copy the last ID, the groups and their pending entries."""
    # This creates the stream if it has no entries.
    target.call("XGROUP", "CREATE", stream, "repair", 0, "MKSTREAM")
    target.call("XGROUP", "DESTROY", stream, "repair")
    target.call("XSETID", stream, dict(pairs(source.call("XINFO", "STREAM", stream)))[b"last-generated-id"])
    for group in source.groups(stream):
        name, start = group[b"name"], b"-"
        target.call("XGROUP", "CREATE", stream, name, group[b"last-delivered-id"])
        while pending := source.call("XPENDING", stream, name, start, "+", PAGE):
            target.call_all(
                ("XCLAIM", stream, name, consumer, 0, entry_id, "IDLE", idle_ms, "RETRYCOUNT", deliveries, "FORCE", "JUSTID")
                for entry_id, consumer, idle_ms, deliveries in pending
            )
            start = b"(" + pending[-1][0]


def copy_data(source: Database, target: Database, key: Key) -> None:
    target.call("UNLINK", key.name)
    for piece in pieces(source, key):
        write_piece(target, key, piece)
    if key.type == "stream":
        copy_stream_state(source, target, key.name)


def copy_ttl(source: Database, target: Database, key: Key) -> None:
    ttl_ms = source.call("PTTL", key.name)
    if ttl_ms == -1:
        target.call("PERSIST", key.name)
    else:
        target.call("PEXPIRE", key.name, max(ttl_ms, 0))  # 0 deletes a key that has expired meanwhile


def require_cut_over(source: Database, target: Database) -> None:
    """Refuse to repair while the source changes, and above all once the applications use the target."""
    read_limits(target)
    if source.call("CONFIG", "GET", "min-replicas-to-write")[1:] != [b"99"]:
        raise ValueError("the source still accepts writes; begin the cut-over first")
    marker = source.call("GET", MARKER)
    if marker is None or marker != target.call("GET", MARKER):
        raise ValueError(f"the target lacks the marker {MARKER}; a repair is safe only between its arrival and the clean-up")


def repair(source_url: str, target_url: str) -> Iterator[str]:
    require_cut_over(Database(source_url), Database(target_url))
    for source, target, (key, text, only_ttl) in compare(source_url, target_url):
        print("repairing:", source.about(key, text))
        try:
            if not only_ttl:
                copy_data(source, target, key)
            copy_ttl(source, target, key)
        except redis.ResponseError as error:
            yield source.about(key, f"its repair failed: {error}")
    yield from verify(source_url, target_url)


def main() -> int:
    commands = {"check": check, "verify": verify, "repair": repair}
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
