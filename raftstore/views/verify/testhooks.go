// This file exports what tests/gate needs. Product code must not use it; see docs/design/structure.md.

package verify

import (
	"context"

	"github.com/ringfort/ringfort/raftstore/group/applied"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/keyindex"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
)

const (
	MaxVerifications = maxVerifications
	PaceBytes        = paceBytes
)

// TakeNow takes the state of an idle replica, and leaves it to the caller when to hash it.
func (v *Verifier) TakeNow(a *applied.Replica) (hash func() Result) {
	w := &Verification{
		owner: v, key: verifyKey{shard: a.Shard()}, ctx: context.Background(), replica: a, index: a.Current().Index,
		view: v.engine.State().NewSnapshot(), log: v.engine.Log().Group(uint64(a.Shard())),
	}
	return w.hash
}

// Cancel ends the verification.
func (w *Verification) Cancel() { w.cancel() }

// Paced returns the reader with which a verification without a rate hashes.
func (v *Verifier) Paced(r statedb.Reader) state.Reader {
	return pacedReader{Reader: r, of: &Verification{owner: v, ctx: context.Background()}, index: new(keyindex.Check)}
}
