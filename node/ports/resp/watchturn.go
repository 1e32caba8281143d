package resp

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/ringfort/ringfort/node/data/executor"
)

// Of all clients that watch and write one key at a time, only one can commit. If the others retried at once,
// each commit would cost as many attempts as there are clients. A node therefore has its losers take turns
// from WATCH to EXEC (GC10). That only affects speed.

// maxWatchTurn is how long a slow or idle client keeps the next one waiting.
const maxWatchTurn = 250 * time.Millisecond

type watchTurn struct {
	lost    []byte // the key on which the last EXEC has lost a race, or nil
	release func() // nil outside a turn
}

// note takes the outcome of EXEC. Clients that watch a key without using it do not conflict with each other.
func (w *watchTurn) note(changed []byte, used [][]byte) {
	w.lost = nil
	if hasKey(used, changed) {
		w.lost = bytes.Clone(changed)
	}
}

func (w *watchTurn) end() {
	if w.release != nil {
		w.release()
		w.release = nil
	}
}

// awaitWatchTurn delays a WATCH that retries a lost race. After the timeout, it continues without a turn.
func (c *conn) awaitWatchTurn(keys [][]byte) {
	w := &c.watchTurn
	if !hasKey(keys, w.lost) {
		return
	}
	ctx, cancel := context.WithTimeout(c.life, executor.Timeout)
	defer cancel()
	w.release = c.opts.Locks.AcquireLocal(ctx, c.identity.user+" watches "+string(w.lost), maxWatchTurn)
	w.lost = nil
}

func hasKey(keys [][]byte, key []byte) bool {
	return key != nil && slices.ContainsFunc(keys, func(other []byte) bool { return bytes.Equal(other, key) })
}
