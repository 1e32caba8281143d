package mutants

// lockQueues: the queue of client/lock, and how kvctl lock treats its command (ADR 0090).
var lockQueues = []Mutant{
	{
		Name:  "lock-newcomer-overtakes",
		Bug:   "A holder that loops keeps the lock from a more distant waiter.",
		Edits: []Edit{{File: "client/lock/lock.go", Old: "yields: true", New: "yields: false"}},
		Suite: []string{"lock"},
	},
	{
		Name:  "lock-waiters-race",
		Bug:   "Every release wakes all waiters, and any of them wins.",
		Edits: []Edit{{File: "client/lock/dispatcher.go", Old: "return d.place.awaitFront(ctx)", New: "return nil"}},
		Suite: []string{"lock"},
	},
	{
		Name:  "lock-client-stays-at-the-front",
		Bug:   "A client with many callers keeps the lock from other clients.",
		Edits: []Edit{{File: "client/lock/dispatcher.go", Old: "d.turns--", New: ""}},
		Suite: []string{"lock"},
	},
	{
		Name:  "lock-turns-go-to-expiring-calls",
		Bug:   "Under a lasting overload, every call gets the lock too late to use it.",
		Edits: []Edit{{File: "client/lock/group.go", Old: "2*turnTime", New: "0*turnTime"}},
		Suite: []string{"lock"},
	},
	{
		Name:  "locked-work-left-running",
		Bug:   "With --leave-running, the children of a stopped command continue without the lock.",
		Edits: []Edit{{File: "cmd/kvctl/internal/supervise/enforce.go", Old: " && !r.Expired && !interrupted", New: ""}},
		Suite: []string{"supervise"},
	},
	{
		Name:  "locked-command-signaled-twice",
		Bug:   "Each of two nested kvctl lock commands sends SIGTERM to the program.",
		Edits: []Edit{{File: "cmd/kvctl/internal/supervise/tree_unix.go", Old: "members(sig == syscall.SIGKILL)", New: "members(true)"}},
		Suite: []string{"supervise"},
	},
}
