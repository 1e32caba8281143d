package mutants

// fairLocks: the shared locks, queues and reservations of ADR 0055.
var fairLocks = []Mutant{
	{
		Name:  "lock-sharers-overtake-a-writer",
		Bug:   "Fenced writes starve the renewal of their own lock (TX9).",
		Edits: []Edit{{File: "raftstore/locks/queue.go", Old: "return u.keepsKeys() && c.mode.conflicts(o.ahead)", New: "return false"}},
		Suite: []string{"liveness", "fair-locks"},
	},
	{
		Name:  "lock-eviction-does-not-queue",
		Bug:   "Transactions that compare a dead client's key keep it alive (TX9).",
		Edits: []Edit{{File: "raftstore/ephemeral/eviction.go", Old: "range e.waiting {", New: "range e.waiting[:0] {"}},
		Suite: []string{"liveness", "fair-locks"},
	},
	{
		Name:  "lock-reservation-ignored-by-writes",
		Bug:   "Plain writes starve an Update (TX10).",
		Edits: []Edit{{File: "node/kvserver/waitlist.go", Old: "if b.group.Locks().MustQueue(", New: "if b.write.Ops[0].Txn != nil && b.group.Locks().MustQueue("}},
		Suite: []string{"liveness", "fair-locks"},
	},
	{
		Name:  "lock-retry-loses-its-place",
		Bug:   "A request that was told to retry starts at the end of the queue (TX9).",
		Edits: []Edit{{File: "raftstore/locks/places.go", Old: "u.place = earlier.place", New: ""}},
		Suite: []string{"locks"},
	},
	{
		Name:  "lock-holder-queues",
		Bug:   "After a merge, an attempt waits for those that wait for its locks (TX3).",
		Edits: []Edit{{File: "raftstore/locks/queue.go", Old: "t.attempts[u.attempt] > 0", New: "false"}},
		Suite: []string{"locks"},
	},
	{
		Name:  "lock-stuck-waiter-blocks-others",
		Bug:   "One shard's outage spreads through the queues of another (TX9).",
		Edits: []Edit{{File: "raftstore/locks/queue.go", Old: "u.phase == waiting && u.stalled", New: "false"}},
		Suite: []string{"locks"},
	},
	{
		Name:  "lock-reserved-key-never-rests",
		Bug:   "A client that keeps reserving a key leaves its writers almost no time (TX10).",
		Edits: []Edit{{File: "raftstore/locks/reservation.go", Old: "q.restUntil = until", New: ""}},
		Suite: []string{"locks"},
	},
	{
		Name:  "lock-shared-key-expires",
		Bug:   "A second sharer expires the key on which the first has voted (TX5).",
		Edits: []Edit{{File: "raftstore/state/locking.go", Old: "err != nil || t.exists &&", New: "err != nil && t.exists &&"}},
		Suite: []string{"txn-rules"},
	},
	{
		Name:  "lock-first-sharer-unlocks",
		Bug:   "A shared lock ends with its first holder (TX5).",
		Edits: []Edit{{File: "raftstore/state/locking.go", Old: "if len(l.holders) == 0 {", New: "if true {"}},
		Suite: []string{"txn-rules"},
	},
	{
		Name:  "lock-delegated-attempt-shares",
		Bug:   "A retry commits beside a delegated attempt of the same request (TX8).",
		Edits: []Edit{{File: "raftstore/state/locking.go", Old: "i.Early && i.Home > i.Slot", New: "false"}},
		Suite: []string{"txn-rules"},
	},
}
