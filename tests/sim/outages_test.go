package sim

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/shardmap"
)

// A node misses far more writes than the logs hold by their limits. Meanwhile, the other nodes lose
// power and shards split. The node must catch up without a snapshot, and the logs must shrink again.
func TestL5_OutagesNeedNoSnapshot(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) { newOutages(t, seed).run() })
}

const (
	outageKeys     = 1000
	outageLogBytes = 4 << 10 // per shard; a node misses about twenty times as much
)

// outages is one scenario.
type outages struct {
	*scenario // only for its cluster and splits
	rng       *rand.Rand
	kv        *client.Client
	written   map[string][]byte
}

func newOutages(t *testing.T, seed uint64) *outages {
	o := &outages{rng: rand.New(rand.NewPCG(seed, 0)), scenario: &scenario{plan: Plan{Seed: seed}}, written: make(map[string][]byte)}
	o.scenario.t, o.cluster = t, nodetest.Start(t, nodetest.Options{Seed: seed, Tune: func(_ int, s *raftstore.Options) {
		s.LogBytesPerShard, s.FlushBytes, s.FlushInterval = outageLogBytes, 16<<10, 300*time.Millisecond
		s.MaxRetainedLogBytes = 1 << 30
	}})
	var err error
	o.kv, err = o.open(0)
	o.must(err)
	t.Cleanup(func() { o.must(o.kv.Close()) })
	return o
}

func (o *outages) must(err error) {
	if o.t.Helper(); err != nil {
		o.t.Fatal(err)
	}
}

func (o *outages) run() {
	for key := range outageKeys {
		o.put(key)
	}
	time.Sleep(5 * time.Second)
	for round := range 2 {
		order := o.rng.Perm(len(o.cluster.Servers))
		away, other := o.cluster.Servers[order[0]], o.cluster.Servers[order[1]]
		if round == 1 {
			o.must((&splitter{s: o.scenario}).split(shardmap.Slots / 4))
		}
		away.Crash(50, o.rng)
		o.overwrite(150)
		other.Crash(50, o.rng)
		o.must(other.Start())
		o.overwrite(150)
		if retained := other.Node().Store().Counters().PinnedBytes; retained < 2*outageLogBytes {
			o.t.Errorf("round %d: %s retains only %d bytes for %s", round, other.Name, retained, away.Name)
		}
		o.must(away.Start())
		o.overwrite(10)
		time.Sleep(15 * time.Second)
		o.check()
	}
}

func (o *outages) overwrite(keys int) {
	for range keys {
		o.put(o.rng.IntN(outageKeys))
		time.Sleep(10 * time.Millisecond)
	}
}

func (o *outages) put(key int) {
	ctx, cancel := context.WithTimeout(o.t.Context(), 5*time.Minute)
	defer cancel()
	value := make([]byte, 512)
	for i := range value {
		value[i] = byte(o.rng.Uint32())
	}
	_, err := o.kv.Put(ctx, fmt.Sprint("k", key), value)
	o.must(err)
	o.written[fmt.Sprint("k", key)] = value
}

func (o *outages) check() {
	for _, s := range o.cluster.Servers {
		store := s.Node().Store()
		if retained, snapshots := store.Counters().PinnedBytes, store.Snapshots().SnapshotsReceived; retained > 0 || snapshots > 0 {
			o.t.Errorf("%s retains %d bytes of log and has received %d snapshots", s.Name, retained, snapshots)
		}
	}
	found := 0
	for item, err := range o.kv.Scan(o.t.Context(), client.All()) {
		o.must(err)
		if found++; !bytes.Equal(item.Value, o.written[item.Key]) {
			o.t.Errorf("%s does not have its last value", item.Key)
		}
	}
	if found != outageKeys {
		o.t.Errorf("the scan found %d keys, want %d", found, outageKeys)
	}
}
