// Package torture runs a cluster of real kvnode processes under load and under faults
// drawn from a seed, and checks what the clients saw: tests in the manner of Jepsen, in
// one call, for kvctl torture and make fault. It needs no root.
//
// The parts are apart: tests/workload works, tests/fault names faults and draws plans,
// tests/history is what the clients saw, tests/checker decides. This package starts the
// processes (cluster/local), makes the plan's faults strike them, with signals and with
// kvnode --fault-injection, measures how long each shard did not answer, and writes the
// report.
//
// # A run
//
// Nodes are started with short logs, so that whoever is away for some seconds needs a
// snapshot. Sequences of faults, up to three at once, strike while the workloads work and
// probes ask every shard fifty times a second. Then all faults end; every shard has to
// answer within two minutes, all locks of transactions have to end within one more, and the
// workloads read what checkers want to see in the end.
// The replicas are compared, the histories checked.
//
// A run is clean, violated (something was seen that the promises of docs/concepts/consistency.md
// rule out), or incomplete: it could not be brought to its end, or a history was too
// thin to prove anything. Only a clean run is a success.
//
// With Options.Leases, some clients hold cache leases. They live in this process, so package
// tests/fault/host pauses them, cuts them off and changes the rate of their clocks. The workload
// read-through needs these clients, and the run sets an evicting quota for it. Its writers live in this
// process too: a killed one has its client closed, and a paused one its calls and connections held.
//
// With Options.Via, registers and counters also go through the HTTP and Redis ports.
//
// # What a seed fixes
//
// The faults, their times and what the clients do in which order; not the schedule of
// processes. A violation found once may need several runs of its seed to come again;
// the history that the report keeps shows it in any case.
//
// # Goroutines
//
// Run starts workers, probes, a sampler and a sequence for each fault at once, and waits
// for all of them. The processes end with it, whatever ends it but SIGKILL; kvctl local
// down --dir D ends what that leaves.
package torture
