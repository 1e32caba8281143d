package state

import (
	"errors"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/internal/txnsize"
)

func manyPuts(format string, n, valueBytes int) []Op {
	ops := make([]Op, n)
	for i := range ops {
		ops[i] = Op{Kind: OpPut, Key: fmt.Appendf(nil, format, i), Value: make([]byte, valueBytes)}
	}
	return ops
}

func prepareOf(attempt byte, leaves []Op) Op {
	return Op{Kind: OpStep, Key: leaves[0].Key, Txn: &Txn{Then: leaves}, Step: &Step{Kind: StepPrepare, Attempt: AttemptID{attempt}}}
}

func TestOnlyAShardWithFewLocksLetsAPrepareExceedTheirBound(t *testing.T) {
	if MaxLocks/4+txnsize.SmallParts > MaxLocks {
		t.Error("an entry of an earlier release would be decided differently")
	}
	for held, want := range map[int]Verdict{MaxLocks / 4: Applied, MaxLocks/4 + 1: LocksFull} {
		m, s := newMachine(t, fullRecord(), defaultLimits), make(store)
		got := apply(t, m, s, Entry{Ops: []Op{prepareOf(1, manyPuts("{a}%d", held, 0)), prepareOf(2, manyPuts("{b}%d", MaxTxnOps, 0))}})
		if got[1].Verdict != want {
			t.Errorf("with %d locks: %v, want %v", held, got[1].Verdict, want)
		}
	}
}

func TestARetriedBulkWriteKeepsItsResults(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	for name, tc := range map[string]struct {
		puts, value int
		dropped     bool
	}{
		"the largest":                 {MaxTxnOps - 1, 4500, false},
		"with a large value":          {MaxTxnOps - 1, maxDetail, true},
		"small, as in older releases": {txnsize.SmallParts - 1, 4500, true},
	} {
		m, s := newMachine(t, fullRecord(), defaultLimits), createdStore(t, fullRecord())
		leaves := manyPuts("{k}%d", tc.puts, 0)
		leaves[0].Value = make([]byte, tc.value)
		op := txnOf(append(leaves, Op{Kind: OpGet, Key: leaves[0].Key})...)
		op.Request = RequestID{Client: ClientID{1}, Number: 1, NotAfter: 100}
		apply(t, m, s, Entry{ShardTime: 10, Ops: []Op{op}})
		m, found, err := Load(s, 0)
		if err != nil || !found {
			t.Fatalf("%s: after a restart: found %t, %v", name, found, err)
		}
		if got := apply(t, m, s, Entry{ShardTime: 20, Ops: []Op{op}})[0]; !got.Repeated || got.Detail.Dropped != tc.dropped {
			t.Errorf("%s: repeated %t, dropped %t", name, got.Repeated, got.Detail.Dropped)
		}
	}
}

// pebbleBatch is a Batch as a replica has it, but without the key index.
type pebbleBatch struct{ *pebble.Batch }

func (b pebbleBatch) Set(key, value []byte) error { return b.Batch.Set(key, value, nil) }
func (b pebbleBatch) Delete(key []byte) error     { return b.Batch.Delete(key, nil) }

func (pebbleBatch) Walk(_, _ []byte, _ bool, _ func(key, value []byte) bool) error {
	return errors.ErrUnsupported
}

func (b pebbleBatch) Get(key []byte) ([]byte, bool, error) {
	value, closer, err := b.Batch.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, false, nil
	} else if err != nil {
		return nil, false, err
	}
	return append([]byte(nil), value...), true, closer.Close()
}

// BenchmarkLargeTxn measures for how long one transaction occupies a replica: as a single entry, and as a
// prepare and a resolve of keys in many slots.
func BenchmarkLargeTxn(b *testing.B) {
	for _, size := range []struct{ keys, keyBytes, valueBytes int }{{1000, 50, 256}, {10_000, 50, 256}, {32_000, 5, 0}} {
		for _, phases := range []int{1, 2} {
			b.Run(fmt.Sprintf("keys=%d/phases=%d", size.keys, phases), func(b *testing.B) {
				db, err := pebble.Open("", &pebble.Options{FS: vfs.NewMem(), DisableWAL: true, MemTableSize: 64 << 20})
				if err != nil {
					b.Fatal(err)
				}
				defer db.Close()
				m, index := newMachine(b, fullRecord(), defaultLimits), uint64(initialIndex)
				run := func(entry []byte) uint64 {
					batch := pebbleBatch{db.NewIndexedBatch()}
					index++
					_, results, err := m.ApplyEntry(batch, index, initialTerm, entry)
					if err = errors.Join(err, m.Finish(batch), batch.Commit(pebble.NoSync), batch.Close()); err != nil || results[0].Verdict != Applied {
						b.Fatal(err, results)
					}
					return results[0].Version
				}
				encode := func(op Op) []byte { return (&Entry{Term: initialTerm, Ops: []Op{op}}).AppendTo(nil) }
				op := prepareOf(1, manyPuts(fmt.Sprintf("%%0%dd", size.keyBytes), size.keys, size.valueBytes))
				slots := op.Txn.Slots()
				if phases == 1 {
					op.Step.Kind, op.Step.Home = StepBegin, slots[0]
				}
				first, parts := encode(op), make([]Part, len(slots))
				b.ReportAllocs()
				for b.Loop() {
					if version := run(first); phases == 2 {
						for i, slot := range slots {
							parts[i] = Part{slot, version}
						}
						run(encode(Op{Kind: OpStep, Step: &Step{Kind: StepResolve, Attempt: op.Step.Attempt, Parts: parts}}))
					}
				}
			})
		}
	}
}
