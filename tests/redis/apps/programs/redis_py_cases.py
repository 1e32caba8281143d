"""Single commands on large collections, through redis-py."""

import sys
from collections.abc import Callable

from redis import Redis

from support import URL, expect

redis = Redis.from_url(URL, decode_responses=True)


def fill(count: int, size: int, add: Callable[[list[str]], object]) -> list[str]:
    """Adds the numbers below a count in batches, padded to a size, and returns them."""
    elements = [str(n).zfill(size) for n in range(count)]
    for first in range(0, count, 1000):
        add(elements[first : first + 1000])
    return elements


def fill_list() -> list[str]:
    return fill(200_000, 200, lambda batch: redis.rpush("key", *batch))


def zremrangebyscore(count: int, size: int) -> None:
    members = fill(count + 1, size, lambda batch: redis.zadd("key", {member: int(member) for member in batch}))
    expect(redis.zremrangebyscore("key", 0, count - 1), count)
    expect(redis.zrange("key", 0, -1), members[-1:])
    expect(redis.zscore("key", members[count // 2]), None)


def ltrim() -> None:
    elements = fill_list()
    redis.ltrim("key", 0, 999)
    expect(redis.lrange("key", 0, -1) == elements[:1000], True)


def xadd() -> None:
    def add(batch: list[str]) -> None:
        pipeline = redis.pipeline(transaction=False)
        for value in batch:
            pipeline.xadd("key", {"a": value})
        pipeline.execute()

    values = fill(150_000, 1, add)
    redis.xadd("key", {"a": "last"}, maxlen=1000, approximate=False)
    expect([fields["a"] for _, fields in redis.xrange("key")], [*values[-999:], "last"])


def lrange() -> None:
    elements = fill_list()
    expect(redis.lrange("key", 0, -1) == elements, True)


def linsert() -> None:
    left, right = fill_list()[99_999:100_001]
    expect(redis.linsert("key", "BEFORE", right, "new"), 200_001)
    expect(redis.lrange("key", 99_999, 100_001), [left, "new", right])


def sintercard() -> None:
    fill(200_000, 10, lambda batch: redis.sadd("key", *batch))
    expect(redis.execute_command("SINTERCARD", 2, "key", "key", "LIMIT", 1), 1)


CASES: dict[str, Callable[[], None]] = {
    "zremrangebyscore_small": lambda: zremrangebyscore(100_000, 10),
    "zremrangebyscore_large": lambda: zremrangebyscore(15_000, 560),
    "ltrim": ltrim,
    "xadd": xadd,
    "lrange": lrange,
    "linsert": linsert,
    "sintercard": sintercard,
}

if __name__ == "__main__":
    CASES[sys.argv[1]]()
