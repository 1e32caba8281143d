"""Celery, with Redis as its broker and result backend. ../doc.go describes the roles."""

import os
import sys
import time
from typing import Any

from celery import Celery, chord

from support import URL, expect, wait_until

app = Celery("celery_app", broker=URL, backend=URL)
app.conf.update(
    task_acks_late=True,
    broker_channel_error_retry=True,
    broker_transport_options={"visibility_timeout": 20, "unacked_mutex_expire": 10},
)


@app.task
def total(numbers: list[int]) -> int:
    return sum(numbers)


@app.task(bind=True, max_retries=2, default_retry_delay=0.1)
def flaky(self: Any, failures: int) -> int:
    if self.request.retries < failures:
        raise self.retry(exc=ValueError("planned failure"))
    return int(self.request.retries)


@app.task(ignore_result=True)
def counted(job: str, seconds: float = 0.025) -> None:
    time.sleep(seconds)
    os.write(1, f"ran {job}\n".encode())  # Celery redirects sys.stdout to its log.


@app.task
def text(length: int) -> str:
    return "x" * length


@app.task
def total_length(texts: list[str]) -> int:
    return sum(map(len, texts))


def work() -> None:
    app.worker_main(["worker", "--concurrency=4", f"--hostname={os.getpid()}@localhost"])


def check() -> None:
    wait_until("both workers answer", lambda: len(app.control.ping(limit=2)) == 2)
    results = [total.apply_async([[n, n]], priority=n) for n in range(10)]
    expect([result.get() for result in results], list(range(0, 20, 2)))
    expect(total.apply_async([[1, 2]], countdown=1).get(), 3)
    expect(chord(total.s([n]) for n in range(5))(total.s()).get(), 10)

    expect(flaky.delay(2).get(), 2)
    failed = flaky.delay(3)
    expect(str(failed.get(propagate=False)), "planned failure")
    expect(failed.state, "FAILURE")

    inspect = app.control.inspect(limit=2)
    later = total.apply_async([[]], countdown=3600)
    wait_until("the task is scheduled", lambda: later.id in str(inspect.scheduled()))
    later.revoke()
    wait_until("the task is revoked", lambda: later.id in str(inspect.revoked()))

    total.apply_async([[]], queue="idle")
    with app.connection() as connection:
        expect(connection.default_channel.queue_purge("idle"), 1)


def unfinished() -> int:
    with app.connection() as connection:
        channel = connection.default_channel
        channel.qos.restore_visible(num=100, interval=1)  # Workers do this only every 100 seconds.
        return sum(channel.client.pipeline().llen("celery").hlen("unacked").execute())


def produce() -> None:
    for line in sys.stdin:
        request = line.strip()
        try:
            print("ok", unfinished() if request == "unfinished" else counted.delay(request))
        except Exception as error:
            print("error", repr(error))


def fill() -> None:
    for n in range(int(os.environ["JOBS"])):
        counted.delay(f"job#{n}", 0)


def large_chord() -> None:
    expect(chord(text.s(100_000) for _ in range(100))(total_length.s()).get(), 10_000_000)


if __name__ == "__main__":
    {"work": work, "check": check, "produce": produce, "fill": fill, "chord": large_chord}[sys.argv[1]]()
