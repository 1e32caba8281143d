package catalog

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// systemTimeout bounds one operation on the system shard.
	systemTimeout = 5 * time.Second
	// systemBatchBytes is the size at which a write of many entries is split into batches. Readers do
	// not see the partial state, because nothing takes effect before the last entry is written
	// (REG3).
	systemBatchBytes = 1 << 20
)

// Replica is the local replica of the system shard.
type Replica interface {
	// Propose submits a write and reports its result through the Done callback.
	Propose(*replica.Write)
	// Get submits a linearizable read and reports its result through the Done callback.
	Get(*replica.Read)
	// ScanLocal reads the applied state without checking that it is current.
	ScanLocal(fn func(key, value []byte, version uint64) error) error
	// Leads reports whether the replica is the leader and ready to serve.
	Leads() bool
	// Publish offers a new shard map to all nodes at once.
	Publish(ctx context.Context, m *shardmap.Map)
}

// Catalog is the metadata in one replica of the system shard.
type Catalog struct{ replica Replica }

// New returns the catalog in r.
func New(r Replica) Catalog { return Catalog{r} }

// Leads reports whether the local replica leads the system shard.
func (c Catalog) Leads() bool { return c.replica.Leads() }

// Scan reads all entries that the local replica has applied. It is a registry.Scan.
func (c Catalog) Scan(fn func(key, value []byte, version uint64) error) error {
	return c.replica.ScanLocal(fn)
}

// Write puts entries in order. The puts are unconditional and have no request id, because any retry
// would write the same values. It returns the replica's errors unchanged.
func (c Catalog) Write(ctx context.Context, entries []registry.Entry) error {
	for len(entries) > 0 {
		var ops []state.Op
		size := 0
		for len(entries) > 0 && (len(ops) == 0 || size < systemBatchBytes) {
			e := entries[0]
			entries = entries[1:]
			ops = append(ops, state.Op{Kind: state.OpPut, Key: e.Key, Value: e.Value})
			size += len(e.Key) + len(e.Value)
		}
		if err := c.Propose(ctx, ops); err != nil {
			return err
		}
	}
	return nil
}

// Propose applies ops to the system shard as one write. It returns a CondFailed error if the
// condition of an operation does not hold.
func (c Catalog) Propose(ctx context.Context, ops []state.Op) error {
	_, err := c.decide(ctx, ops)
	return err
}

// Apply is like Propose for one operation, and returns the version of its write.
func (c Catalog) Apply(ctx context.Context, op state.Op) (version uint64, _ error) {
	results, err := c.decide(ctx, []state.Op{op})
	if err != nil {
		return 0, err
	}
	return results[0].Version, nil
}

// decide is like Propose, but also returns the results of the operations.
func (c Catalog) decide(ctx context.Context, ops []state.Op) ([]state.Result, error) {
	type answer struct {
		results []state.Result
		err     error
	}
	done := make(chan answer, 1)
	c.replica.Propose(&replica.Write{
		Ops: ops, Deadline: Deadline(ctx),
		Done: func(results []state.Result, _ uint64, err error) { done <- answer{results, err} },
	})
	a := <-done // the deadline bounds it
	if a.err != nil {
		return nil, a.err
	}
	for _, r := range a.results {
		switch r.Verdict {
		case state.Applied:
		case state.CondFailed:
			return nil, kverr.New(kverr.CondFailed, "system shard: the entry was changed concurrently")
		default:
			return nil, kverr.New(kverr.Unavailable, "system shard: a write was not applied: %s", r.Verdict)
		}
	}
	return a.results, nil
}

// Change replaces a key's value with the result of edit, or writes nothing if that is nil. If the key
// changes concurrently, edit is called again.
func (c Catalog) Change(ctx context.Context, key []byte, edit func(was replica.Value) (value []byte, err error)) error {
	for {
		was, err := c.Get(ctx, key)
		if err != nil {
			return err
		}
		value, err := edit(was)
		if err != nil || value == nil {
			return err
		}
		op := state.Op{Kind: state.OpPut, Key: key, Value: value, Condition: state.IfVersion, IfVersion: was.Version}
		if !was.Found {
			op.Condition, op.IfVersion = state.IfAbsent, 0
		}
		if err := c.Propose(ctx, []state.Op{op}); !errors.Is(err, kverr.CondFailed) {
			return err
		}
	}
}

// nextNumber increments a counter and returns its new value. If the response is lost, that value is
// skipped.
func (c Catalog) nextNumber(ctx context.Context, key []byte) (uint64, error) {
	results, err := c.decide(ctx, []state.Op{{Kind: state.OpAdd, Key: key, Delta: 1}})
	if err != nil {
		return 0, err
	}
	return uint64(results[0].Detail.Number), nil
}

// Number reads a counter linearizably. It returns 0 if the counter was never written.
func (c Catalog) Number(ctx context.Context, key []byte) (int64, error) {
	v, err := c.Get(ctx, key)
	if err != nil || !v.Found {
		return 0, err
	}
	return strconv.ParseInt(string(v.Data), 10, 64)
}

// Has reads linearizably whether a key exists.
func (c Catalog) Has(ctx context.Context, key []byte) (bool, error) {
	v, err := c.Get(ctx, key)
	return v.Found, err
}

// Get reads a key linearizably.
func (c Catalog) Get(ctx context.Context, key []byte) (replica.Value, error) {
	type answer struct {
		values []replica.Value
		err    error
	}
	done := make(chan answer, 1)
	c.replica.Get(&replica.Read{
		Keys: [][]byte{key}, Deadline: Deadline(ctx),
		Done: func(values []replica.Value, _ uint64, err error) { done <- answer{values, err} },
	})
	a := <-done // the deadline bounds it
	if a.err != nil {
		return replica.Value{}, a.err
	}
	return a.values[0], nil
}

// Deadline returns the deadline of one operation on a replica: that of ctx, but at most five seconds.
func Deadline(ctx context.Context) time.Time {
	bound := time.Now().Add(systemTimeout)
	if at, ok := ctx.Deadline(); ok && at.Before(bound) {
		return at
	}
	return bound
}
