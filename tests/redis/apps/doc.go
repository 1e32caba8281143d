// Package apps runs unmodified job queues and other Redis applications on the plain ports of real
// Ringfort processes, and on redis-server as the control.
//
// asynq runs inside the test. Every other application has a program in the directory programs, which
// connects to REDIS_URL and takes a role as its argument:
//
//   - work runs a worker. It prints "ran NAME" for each job that came from produce.
//   - check enqueues, schedules, retries and inspects jobs, and fails on a wrong result. An application
//     without workers connects to the other nodes itself, through OTHER_REDIS_URLS.
//   - produce reads one request per line and answers "ok RESULT" or "error REASON". A request is the
//     name of a job to enqueue, or "unfinished" for the number of jobs that the store still holds.
//   - measure, which only BullMQ has, prints how fast empty jobs are added and then completed.
//
// TestApplications runs the checks. TestFaults sends jobs through a recording load
// balancer while servers fail, and accounts for each of them; docs/redis/queues.md explains the results.
package apps
