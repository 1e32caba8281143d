// Package apps runs unmodified job queues and other Redis applications on the plain ports of real
// Ringfort processes, and on redis-server as the control.
//
// GoQueue is a job queue of our own, which runs inside the test and in the gate. Every other application
// has a program in the directory programs, which connects to REDIS_URL and takes a role as its argument:
//
//   - work runs a worker. It prints "ran NAME" for each job that came from produce.
//   - check enqueues, schedules, retries and inspects jobs, and fails on a wrong result. An application
//     without workers connects to the other nodes itself, through OTHER_REDIS_URLS.
//   - produce reads one request per line and answers "ok RESULT" or "error REASON". A request is the
//     name of a job to enqueue, or "unfinished" for the number of jobs that the store still holds.
//   - fill enqueues as many jobs as JOBS says. They are named like those of produce, but take no time.
//   - Any other role is a case of TestBacklogs.
//
// TestApplications runs the checks, with the producer and two workers on three different nodes.
//
// TestBacklogs makes the calls whose cost grows with a backlog. TestBullMQRates is a benchmark. With
// -apps.delay, packets between the nodes are delayed, but not those of the clients.
//
// # Faults
//
// TestFaults sends jobs through a recording load balancer while servers fail. The producer retries each
// job until it is acknowledged. Before each fault the workers are suspended, so that the queue has jobs
// to lose. No setup cuts the power.
//
//   - Ringfort-survivor splits the queue's shard, and pauses and kills its leader. The clients use a
//     node that never fails, so every job must run.
//   - Ringfort-all-nodes has the same faults, but the clients use all nodes and lose connections.
//   - Redis-in-sync pauses or kills a primary that syncs every write, and promotes its replica. On
//     loopback the replica has almost no lag, which is the best case for Redis.
//   - Redis-lagging stops replication just before each fault, so it loses writes by construction. It is
//     the control: the test fails unless it finds those losses.
//
// The record of every BRPOP and its reply gives each job one of four outcomes:
//
//   - Ran: it ran at least once. One that ran more often also counts as repeated.
//   - Dropped: the store sent it to a worker, which neither ran it nor saved a copy.
//   - In doubt: it could have been next in the queue during a pop whose outcome is unknown. Each such pop
//     explains at most one job. A client cannot tell this from a loss, hence the first setup.
//   - Lost by the store: every other job, including any BullMQ job that did not run. On Ringfort, one
//     such job fails the test.
package apps
