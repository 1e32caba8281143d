package workload

import (
	"context"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/tests/history"
)

// levels reads at the levels below linearizable, from replicas and caches, what it
// and others write. Each worker is a session.
type levels struct{ workers int }

const (
	levelKeys = 8
	maxBound  = 3 * time.Second
)

// Work implements Workload.
func (l *levels) Work(w *World, stop <-chan struct{}) {
	keys := newRotation("level", levelKeys, maxLevelOps, maxLevelOps)
	w.work(l.workers, stop, func(k *worker) {
		if k.session == nil {
			k.session = client.NewSession()
		}
		key := keys.Pick(k.rng)
		if k.rng.IntN(4) == 0 {
			k.sessionPut(key)
			return
		}
		k.levelRead(key)
	})
}

// maxLevelOps is far above what porcupine settles: these keys have checkers of their
// own.
const maxLevelOps = 2000

func (k *worker) sessionPut(key string) {
	k.do(history.Op{Kind: history.Put, Key: key, Value: k.Value(), Session: k.id}, k.putWith(client.WithSession(k.session)))
}

func (k *worker) levelRead(key string) {
	op := history.Op{Kind: history.Get, Key: key}
	opts := []client.ReadOption{[]client.PlaceOption{client.FromFollower(), client.Nearest()}[k.rng.IntN(2)]}
	switch k.rng.IntN(3) {
	case 0:
		op.Level, op.Session = history.InSession, k.id
		opts = append(opts, client.InSession(k.session))
		if k.rng.IntN(2) == 0 { // a bound must not weaken the session
			opts = append(opts, client.BoundedStale(maxBound))
		}
	case 1:
		op.Level, op.Bound = history.Bounded, time.Millisecond+time.Duration(k.rng.Int64N(int64(maxBound)))
		opts = append(opts, client.BoundedStale(op.Bound))
	default:
		op.Level = history.Any
		opts = append(opts, client.Any())
	}
	c := k.client
	if k.rng.IntN(2) == 0 {
		c = k.Cached
	}
	k.do(op, getFrom(c, opts...))
}

// Settle implements Workload: nothing more is to be read.
func (l *levels) Settle(context.Context, *World) error { return nil }
