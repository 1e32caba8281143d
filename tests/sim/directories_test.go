package sim

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/tests/checker"
	"github.com/ringfort/ringfort/tests/history"
	"github.com/ringfort/ringfort/tests/workload"
)

func TestRG3_DirectoriesUnderFaults(t *testing.T) {
	const minReads, minCommits = 8, 2 // even if some shard lacks a leader from the first fault on
	const meanReads, meanCommits = 50, 15
	total, succeeded, waits := newTotal(), make(workload.RangeActivity), make(Waits)
	runs := eachSeed(t, func(t *testing.T, seed uint64) {
		r := runPlan(t, newDirectoryPlan(seed))
		if !t.Failed() && (r.Ranges.Reads() < minReads || r.Ranges.Commits() < minCommits) {
			t.Errorf("too few operations on ranges have succeeded: %v", r.Ranges)
		}
		total.add(r)
		waits.add(r.Waits)
		addCounts(succeeded, r.Ranges)
	})
	summarize(t, "%d operations, %d splits, %d merges, %d moves, %d purges, faults %v\nsucceeded: %v\nlongest waits: %v",
		total.Traffic[workload.Directories], total.Splits, total.Merges, total.Moves, total.Purges, total.Faults, succeeded, waits)
	if runs < 5 { // one scenario can lack a rare form
		return
	}
	if err := succeeded.Enough(runs); err != nil {
		t.Error(err)
	}
	if succeeded.Reads() < meanReads*runs || succeeded.Commits() < meanCommits*runs {
		t.Errorf("too few operations on ranges have succeeded in %d scenarios: %v", runs, succeeded)
	}
	if total.Splits == 0 || total.Merges == 0 {
		t.Errorf("%d scenarios had %d splits and %d merges", runs, total.Splits, total.Merges)
	}
}

// The checker rejects the histories of Client.Scan inside Update, and accepts those of Tx.Scan.
func TestRG3_OnlyTxScanPreventsPhantomsAndWriteSkew(t *testing.T) {
	races := map[string]func(*race){
		"phantom": func(r *race) { r.putIfEmpty(".removed", func() { r.put("/file"); r.get(".removed") }) },
		"skew":    func(r *race) { r.putIfEmpty("/a", func() { r.putIfEmpty("/b", func() {}) }) },
	}
	inBubble(t, func(t *testing.T) {
		s := &scenario{cluster: nodetest.Start(t, nodetest.Options{Nodes: 3, Shards: 3, Seed: directedSeed})}
		kv, err := s.open(0)
		if err != nil {
			t.Fatal(err)
		}
		defer kv.Close()
		for name, run := range races {
			safe, unsafe := &race{t: t, kv: kv, dir: "safe-" + name, safe: true}, &race{t: t, kv: kv, dir: name}
			run(safe)
			if err := checker.Ranges(safe.ops).Err(); err != nil {
				t.Error(err)
			}
			run(unsafe)
			if v := checker.Ranges(unsafe.ops); len(v.Violations) != 1 || v.Violations[0].Anomaly != checker.NotSerializable {
				t.Errorf("the checker has not found the %s: %+v", name, v)
			}
		}
	})
}

// race records calls on one directory. They overlap by being nested.
type race struct {
	t    *testing.T
	kv   *client.Client
	dir  string
	safe bool
	now  time.Duration // a logical clock
	ops  []history.Op
}

func (r *race) record(call func(context.Context) ([]history.Leaf, error)) {
	r.now++
	began := r.now
	leaves, err := call(r.t.Context())
	if err != nil && !errors.Is(err, client.ErrNotFound) {
		r.t.Fatal(err)
	}
	r.now++
	r.ops = append(r.ops, history.Op{Kind: history.Txn, Key: r.dir, Leaves: leaves, Call: began, Return: r.now, Outcome: history.Done})
}

func (r *race) put(name string) {
	r.record(func(ctx context.Context) ([]history.Leaf, error) {
		_, err := r.kv.Put(ctx, r.dir+name, []byte(name))
		return []history.Leaf{{Kind: history.Put, Key: r.dir + name, Value: name}}, err
	})
}

func (r *race) get(name string) {
	r.record(func(ctx context.Context) ([]history.Leaf, error) {
		item, err := r.kv.Get(ctx, r.dir+name)
		return []history.Leaf{{Kind: history.Get, Key: r.dir + name, Value: string(item.Value)}}, err
	})
}

// putIfEmpty is an Update that calls meanwhile between finding the directory empty and its commit.
func (r *race) putIfEmpty(name string, meanwhile func()) {
	keys := client.Prefix(r.dir + "/")
	r.record(func(ctx context.Context) (leaves []history.Leaf, err error) {
		err = r.kv.Update(ctx, func(tx *client.Tx) error {
			items, seen := r.kv.Scan(ctx, keys), new(history.Range)
			if r.safe {
				items = tx.Scan(keys)
			}
			seen.From, seen.To = keys.Bounds()
			for item, err := range items {
				if err != nil {
					return err
				}
				seen.Items = append(seen.Items, history.Item{Key: item.Key, Value: string(item.Value)})
			}
			leaves = []history.Leaf{{Kind: history.Scan, Range: seen}}
			if len(seen.Items) == 0 {
				meanwhile()
				tx.Put(r.dir+name, []byte(name))
				leaves = append(leaves, history.Leaf{Kind: history.Put, Key: r.dir + name, Value: name})
			}
			return nil
		})
		return leaves, err
	})
}
