package holds

import (
	"time"

	"github.com/ringfort/ringfort/raftstore/state"
)

// This file decides when the wait for a reader begins to count against the budgets (RG4).
//
// The budgets count all ranges together, so readers of unrelated ranges would exhaust them although each
// writer waits little. A client's writes therefore have some credit for waits, which they regain while they run.
// Only running writes restore it, never passing time, so a client that writes through many nodes has no
// more credit than one that uses a single node, apart from the first wait on each.
//
// A reader whose holds are usually short gets one even if the budgets are exhausted, but that ends as soon
// as a write has run out of credit.

const (
	// maxCredit is how long a write waits for readers before their holds are charged.
	maxCredit = maxShortHold
	// runPerWait is how many times longer than a wait the client's writes must run to make up for it.
	runPerWait = 2
)

// waitAccounts is indexed by a hash of the client, so that clients which come and go cost no memory.
type waitAccounts [64]waitAccount

// waitAccount has the waits that some clients' writes have yet to make up for.
type waitAccount struct{ waited time.Duration }

func (all *waitAccounts) of(w *Write, ops []state.Op) *waitAccount {
	hash := uint64(w.Owner)
	if len(ops) > 0 {
		hash += uint64(ops[0].Request.Client[0])
	}
	return &all[hash%uint64(len(all))]
}

func (a *waitAccount) credit() time.Duration { return maxCredit - a.waited }

func (a *waitAccount) spend(wait time.Duration) { a.waited += wait }

func (a *waitAccount) repay(run time.Duration) { a.waited = max(a.waited-run/runPerWait, 0) }
