"""RQ. ../doc.go describes the roles."""

import sys
from datetime import timedelta

from redis import Redis
from rq import Queue, Retry, Worker
from rq.command import send_shutdown_command
from rq.job import Job

from support import URL, expect, wait_until

redis = Redis.from_url(URL)
queue = Queue(connection=redis)


def flaky(counter: str, failures: int) -> object:
    attempt = redis.incr(counter)
    if attempt in range(failures + 1):
        raise ValueError("planned failure")
    return attempt


def result_of(job: Job) -> object:
    wait_until(f"{job.description} has finished", lambda: job.is_finished)
    return job.return_value()


def work() -> None:
    Worker([queue], connection=redis).work(with_scheduler=True)


def check() -> None:
    wait_until("both workers are registered", lambda: Worker.count(queue=queue) == 2)
    jobs = [queue.enqueue("operator.add", n, n) for n in range(10)]
    last = jobs[-1].latest_result(timeout=60)  # This blocks in XREAD.
    expect(last and last.return_value, 18)
    expect([result_of(job) for job in jobs], list(range(0, 20, 2)))
    expect(queue.finished_job_registry.count, 10)

    later = queue.enqueue_in(timedelta(hours=1), "operator.neg", 1)
    scheduled = queue.enqueue_in(timedelta(seconds=1), "operator.add", 1, 2)
    expect(result_of(queue.enqueue("operator.add", 3, 4, depends_on=scheduled)), 7)
    expect(scheduled.return_value(), 3)
    expect(queue.scheduled_job_registry.get_job_ids(), [later.id])

    expect(result_of(queue.enqueue("rq_app.flaky", "retried", 2, retry=Retry(max=2))), 3)
    failed = queue.enqueue("rq_app.flaky", "requeued", 1)
    wait_until("the job has failed", lambda: failed in queue.failed_job_registry)
    queue.failed_job_registry.requeue(failed.id)
    expect(result_of(failed), 2)
    expect([result.type.name for result in failed.results()], ["SUCCESSFUL", "FAILED"])

    idle = Queue("idle", connection=redis)
    first, second, third = (idle.enqueue("operator.neg", n) for n in range(3))
    second.cancel()
    expect(idle.job_ids, [first.id, third.id])
    expect(third.get_position(), 1)
    expect(idle.empty(), 2)

    send_shutdown_command(redis, Worker.all(queue=queue)[0].name)
    wait_until("one worker has stopped", lambda: Worker.count(queue=queue) == 1)


def empty() -> None:
    for _ in range(50):
        jobs = queue.enqueue_many([Queue.prepare_data("operator.neg", (n,)) for n in range(100)])
    expect(queue.empty(), 5000)
    expect(queue.count, 0)
    expect(Job.exists(jobs[-1].id, redis), False)


if __name__ == "__main__":
    {"work": work, "check": check, "empty": empty}[sys.argv[1]]()
