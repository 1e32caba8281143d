package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/mirror"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

// Nodes restart under writes, gracefully or not, while shards split and merge. A watch from an old
// position gets exactly the writes since then. It may instead be compacted only after a node has
// crashed, in the scenarios without history files. A mirror that runs throughout ends with the
// cluster's keys.
func TestV2_WatchesAcrossRestarts(t *testing.T) {
	var resumed, compacted int
	runs := eachSeed(t, func(t *testing.T, seed uint64) {
		r := newRestarts(t, seed)
		r.run()
		resumed, compacted = resumed+r.resumed, compacted+r.compacted
	})
	summarize(t, "%d watches resumed across a restart, and %d were compacted", resumed, compacted)
	if runs >= 10 && min(resumed, compacted) == 0 {
		t.Error("the scenarios no longer have both outcomes")
	}
}

// restarts is one scenario. The nth write puts the value n.
type restarts struct {
	*scenario // only for its cluster, splits and merges
	rng       *rand.Rand
	kv        *client.Client

	written            []string // the key of each write
	bookmarks          []bookmark
	hasFiles           bool
	crashed            bool // a node has, so a shard may have lost history
	resumed, compacted int
}

// bookmark is a position from which a watch resumes later.
type bookmark struct {
	token  client.Token
	writes int // before it
}

func newRestarts(t *testing.T, seed uint64) *restarts {
	r := &restarts{rng: rand.New(rand.NewPCG(seed, 0)), scenario: &scenario{plan: Plan{Seed: seed}}}
	r.hasFiles = seed%3 == 0
	r.scenario.t, r.cluster = t, nodetest.Start(t, nodetest.Options{Seed: seed, Configure: func(_ int, c *config.Config) {
		if !r.hasFiles {
			c.HistoryKeep = 0
		}
	}})
	var err error
	r.kv, err = r.open(0)
	r.must(err)
	t.Cleanup(func() { r.must(r.kv.Close()) })
	return r
}

func (r *restarts) must(err error) {
	if r.t.Helper(); err != nil {
		r.t.Fatal(err)
	}
}

func (r *restarts) run() {
	local := mirror.New(r.kv, client.All())
	defer local.Close()
	for range 6 {
		_, token := r.scan()
		r.bookmarks = append(r.bookmarks, bookmark{token: token, writes: len(r.written)})
		r.must(r.write(r.drawKeys()))
		switch r.rng.IntN(4) {
		case 0:
			r.must((&splitter{s: r.scenario}).split(shardmap.Slot(1 + r.rng.IntN(shardmap.Slots-1))))
		case 1:
			r.must((&merger{s: r.scenario, rng: r.rng}).merge())
		}
		time.Sleep(time.Second) // a replica that applies a split or merge as it stops loses its history
		servers := r.cluster.Servers
		if r.rng.IntN(4) == 0 {
			servers = servers[r.rng.IntN(len(servers)):][:1]
		}
		r.restartUnderWrites(servers, r.rng.IntN(6) == 0)
		r.check(r.bookmarks[r.rng.IntN(len(r.bookmarks))])
	}
	time.Sleep(time.Minute)
	got := make(map[string]string)
	for item := range local.Snapshot().All() {
		got[item.Key] = string(item.Value)
	}
	if want, _ := r.scan(); !maps.Equal(got, want) || local.Err() != nil {
		r.t.Errorf("the mirror has %v and the error %v; the cluster has %v", got, local.Err(), want)
	}
	// The random steps rarely combine a crash of all nodes with an old position.
	r.restartUnderWrites(r.cluster.Servers, true)
	r.check(r.bookmarks[0])
}

func (r *restarts) scan() (map[string]string, client.Token) {
	var report client.ScanReport
	all := make(map[string]string)
	for item, err := range r.kv.Scan(r.t.Context(), client.All(), client.WithReport(&report)) {
		r.must(err)
		all[item.Key] = string(item.Value)
	}
	return all, report.Token()
}

func (r *restarts) drawKeys() (keys []string) {
	for range 1 + r.rng.IntN(40) {
		keys = append(keys, fmt.Sprint("k", r.rng.IntN(20)))
	}
	return keys
}

func (r *restarts) write(keys []string) error {
	ctx, cancel := context.WithTimeout(r.t.Context(), 5*time.Minute)
	defer cancel()
	for _, key := range keys {
		if _, err := r.kv.Put(ctx, key, fmt.Append(nil, len(r.written))); err != nil {
			return err
		}
		r.written = append(r.written, key)
	}
	return nil
}

func (r *restarts) restartUnderWrites(servers []*nodetest.Server, crashes bool) {
	keys := r.drawKeys()
	var writeErr error
	var writing sync.WaitGroup
	writing.Go(func() { writeErr = r.write(keys) })
	var stopErr error
	for _, i := range r.rng.Perm(len(servers)) {
		if crashes {
			servers[i].Crash(50, r.rng)
		} else {
			stopErr = errors.Join(stopErr, servers[i].Stop())
		}
	}
	for _, s := range servers {
		stopErr = errors.Join(stopErr, s.Start())
	}
	writing.Wait()
	r.must(errors.Join(stopErr, writeErr, r.cluster.AwaitLeaders(r.t.Context())))
	r.crashed = r.crashed || crashes
}

// check watches from a bookmark for a while, and compares the values of each key with those written.
func (r *restarts) check(b bookmark) {
	want, got := make(map[string][]string), make(map[string][]string)
	for n := b.writes; n < len(r.written); n++ {
		want[r.written[n]] = append(want[r.written[n]], fmt.Sprint(n))
	}
	ctx, cancel := context.WithTimeout(r.t.Context(), 15*time.Second)
	defer cancel()
	for ch, err := range r.kv.Watch(ctx, client.All(), client.From(b.token)) {
		switch {
		case errors.Is(err, client.ErrCompacted) && r.crashed && !r.hasFiles:
			r.compacted++
			return
		case err != nil && ctx.Err() == nil:
			r.t.Fatalf("a watch from write %d of %d: %v", b.writes, len(r.written), err)
		}
		for _, e := range ch.Events {
			got[e.Key] = append(got[e.Key], string(e.Value))
		}
	}
	if r.resumed++; !maps.EqualFunc(got, want, slices.Equal) {
		r.t.Fatalf("a watch from write %d delivered %v, want %v", b.writes, got, want)
	}
}
