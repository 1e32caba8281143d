package engine

import (
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/limits/userlimit"
	"github.com/ringfort/ringfort/node/ports/resp/command"
)

// This file applies a user's limits to commands on views, whose size says little about their cost (UL7).

// chargeWrites charges what a commit writes beyond the bytes of its requests, which are paid for.
func (g *group) chargeWrites(txn *kvv1.Txn) {
	bytes := 0
	for _, leaf := range txn.Then {
		bytes += len(leaf.Key) + len(leaf.Value)
	}
	for _, j := range g.jobs {
		for _, c := range j.commands[:len(j.results)] {
			bytes -= c.Bytes
		}
	}
	if bytes > 0 {
		access.From(g.ctx).Usage.Charge(userlimit.Cost{Bytes: bytes}) // GC3
	}
}

// afterFirstView returns how many commands follow the first one that needs a view. That one is never
// rechecked, or its own discarded runs could keep it from ever succeeding.
func afterFirstView(commands []Command) int {
	i := slices.IndexFunc(commands, func(c Command) bool { return c.needsView() })
	if i < 0 {
		return 0
	}
	return len(commands) - i - 1
}

// recheck refuses the commands that need a view if the pipeline has turned out to be expensive. All of it
// was admitted before any cost was known.
func (s *Session) recheck(commands []Command, admittedAt time.Duration) {
	for i := range commands {
		if c := &commands[i]; c.needsView() {
			refusal := s.client.Env.Usage.Recheck(admittedAt)
			if refusal == nil {
				return
			}
			*c = Finished(c.Tag, command.Failure(refusal))
		}
	}
}
