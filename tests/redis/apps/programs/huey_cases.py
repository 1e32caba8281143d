"""The call of Huey whose cost grows with a backlog."""

import sys
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta

from huey import RedisHuey

from support import URL, expect

huey = RedisHuey(url=URL, utc=False)


@huey.task()
def echo(text: str) -> str:
    return text


def read_schedule() -> None:
    now = datetime.now()
    due = [echo.s("x" * 250, eta=now) for _ in range(12_000)]
    with ThreadPoolExecutor(16) as pool:
        list(pool.map(huey.add_schedule, [*due, echo.s("later", eta=now + timedelta(days=1))]))
    expect(sorted(task.id for task in huey.read_schedule()) == sorted(task.id for task in due), True)
    expect(huey.scheduled_count(), 1)


if __name__ == "__main__":
    {"read_schedule": read_schedule}[sys.argv[1]]()
