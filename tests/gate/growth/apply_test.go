package growth

import (
	"fmt"
	"log/slog"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/keyindex"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

// TestStateRecordsPerEntry counts what entries with one put each cost in the state database. Beyond the
// values, a batch writes the applied index, and replaces the page of each client in the request table.
func TestStateRecordsPerEntry(t *testing.T) {
	const entries = 32
	r := newStateReplica(t)
	r.apply("first", 1, 1)
	for _, load := range []struct {
		name              string
		perBatch, records int
	}{
		{"new keys on a leader", 1, 5 * entries}, // with their entries in the key index
		{"existing keys on a leader", 1, 4 * entries},
		{"existing keys on a follower", entries, entries + 3},
	} {
		before := recordsOf(r.db)
		r.apply("user", entries, load.perBatch)
		if got := recordsOf(r.db) - before; got != load.records || r.reads != 0 {
			t.Errorf("%d puts of %s take %d records and %d reads, want %d and 0", entries, load.name, got, r.reads, load.records)
		}
	}
}

// stateReplica applies entries as a replica does, without Raft.
type stateReplica struct {
	t       *testing.T
	db      *statedb.DB
	index   *keyindex.Index
	machine *state.Machine
	reads   int
}

func newStateReplica(t *testing.T) *stateReplica {
	r := &stateReplica{t: t}
	db, err := pebble.Open("", &pebble.Options{FS: vfs.NewMem(), DisableWAL: true, DisableAutomaticCompactions: true})
	r.must(err)
	t.Cleanup(func() { r.must(db.Close()) })
	r.db = statedb.Wrap(db)
	r.index, err = keyindex.Open(keyindex.Options{DB: r.db, KnownKeysBytes: 1 << 20, Logger: slog.Default()})
	r.must(err)
	r.index.Enable()
	rec := shardmap.Record{Shard: 2, Arc: shardmap.Arc{To: shardmap.Slots}, Replicas: []shardmap.Replica{{ID: 1, Node: "n", Role: shardmap.Voter}}}
	batch := r.db.NewBatch()
	r.must(state.Create(batch, rec, 1, 1, []byte("configuration")), batch.Commit(), batch.Close())
	r.machine, _, err = state.Load(statedb.Read(db), 0)
	r.must(err)
	return r
}

func (r *stateReplica) must(errs ...error) {
	r.t.Helper()
	for _, err := range errs {
		if err != nil {
			r.t.Fatal(err)
		}
	}
}

func (r *stateReplica) apply(prefix string, entries, perBatch int) {
	for first := 0; first < entries; first += perBatch {
		batch := countedReads{r.index.NewBatch(), &r.reads}
		for i := range perBatch {
			index, term := r.machine.Applied()
			entry := state.Entry{Rules: state.Rules5, Term: term, Ops: []state.Op{{
				Kind: state.OpPut, Key: fmt.Appendf(nil, "%s/%d", prefix, first+i), Value: make([]byte, 256),
				Request: state.RequestID{Client: state.ClientID{1}, Number: index, LowestOpen: index, NotAfter: 1},
			}}}
			_, _, err := r.machine.ApplyEntry(batch, index+1, term, entry.AppendTo(nil))
			r.must(err)
		}
		r.must(r.machine.Finish(batch), batch.Commit(), batch.Close())
	}
}

// recordsOf returns Pebble's sequence number, which rises by one with each record. No snapshot may be open.
func recordsOf(db *statedb.DB) int {
	now := db.NewSnapshot()
	defer now.Close()
	return int(db.Metrics().Snapshots.EarliestSeqNum)
}

type countedReads struct {
	*keyindex.Batch
	reads *int
}

func (b countedReads) Get(key []byte) ([]byte, bool, error) {
	*b.reads++
	return b.Batch.Get(key)
}

func (b countedReads) Walk(from, to []byte, reverse bool, visit func(key, value []byte) bool) error {
	*b.reads++
	return b.Batch.Walk(from, to, reverse, visit)
}
