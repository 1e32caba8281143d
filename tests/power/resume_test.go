package power

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/tests/consumer"
	"github.com/ringfort/ringfort/tests/harness"
)

var (
	resumeMiB = flag.Int64("power.resume", 0, "MiB that TestResume writes while its consumer is stopped")
	killOnly  = flag.Bool("power.kill", false, "TestResume kills the nodes instead of cutting their power, and needs no root")
	oldKvctl  = flag.String("power.kvctl", "", "a released kvctl for TestResume; by default, the latest release is built")
)

const (
	mib           = 1 << 20
	resumeWriters = 16
	keysPerWriter = 16
	largestValue  = 32 << 10
)

// absence is what happens while a consumer is stopped.
type absence struct {
	*cluster
	kv *client.Client

	mu      sync.Mutex
	written consumer.Log
}

// A consumer stops while much is written. All nodes lose power, shards split and merge, every replica
// moves, and the nodes that wrote the history are gone. The consumer then gets every change once.
func TestResume(t *testing.T) {
	switch {
	case *resumeMiB == 0:
		t.Skip("NOT RUN: it takes minutes; run make resume")
	case !*killOnly && os.Geteuid() != 0:
		t.Fatal("power cuts need root; run make resume as root, or with KILL=1")
	}
	kvctl, size := releasedKvctl(t), *resumeMiB*mib
	a := newAbsence(t, size)
	before, after := a.nodes[:nodeCount], a.nodes[nodeCount:]
	a.moveAllTo(before)
	token, err := consumer.Now(t.Context(), a.kv)
	harness.Check(t, err)

	a.step(fmt.Sprintf("write %d MiB", *resumeMiB), func() { a.write(size) })
	a.step("crash all nodes", a.crashAll)
	a.step("split and merge", a.reshard)
	a.step("move every replica", func() { a.moveAllTo(after) })
	for _, n := range before {
		n.Kill()
		n.Wait()
	}
	a.write(mib)

	changes := a.written.Len()
	a.resume("in Go", func(ctx context.Context) (consumer.Log, error) {
		c := consumer.From(token)
		return c.Received, c.CatchUp(ctx, a.kv)
	})
	a.resume("over HTTP", func(ctx context.Context) (consumer.Log, error) {
		return watchHTTP(ctx, after[0].HTTP, token, changes)
	})
	a.resume("with a released kvctl", func(ctx context.Context) (consumer.Log, error) {
		return watchKvctl(ctx, kvctl, t.TempDir(), after[1].Address, token, changes)
	})
	t.Logf("RESULT each consumer got all %d changes of %d keys, once and in order", changes, len(a.written))
}

func newAbsence(t *testing.T, size int64) *absence {
	seed, historyBytes := newSeed(), size*3/2+64*mib
	t.Logf("seed %d", seed)
	diskBytes := historyBytes + 2048*mib
	if *killOnly {
		diskBytes = 0
	}
	c := newCluster(t, random(seed, 2), diskBytes, harness.Config{
		FirstPort: 26601, Nodes: 2 * nodeCount, HTTP: true, Init: []string{"--shards", "3"},
		Flags: []string{"--history-bytes", fmt.Sprint(historyBytes), "--balance", "off"},
	})
	return &absence{cluster: c, kv: c.Client(client.WithTimeout(time.Minute)), written: make(consumer.Log)}
}

func (a *absence) step(name string, do func()) {
	began := time.Now()
	do()
	a.t.Logf("%s: %v", name, time.Since(began).Round(time.Millisecond))
}

func (a *absence) resume(how string, watch func(context.Context) (consumer.Log, error)) {
	ctx, cancel := context.WithTimeout(a.t.Context(), replayTimeout)
	defer cancel()
	a.step("resume "+how, func() {
		received, err := watch(ctx)
		if err := errors.Join(err, received.Equal(a.written)); err != nil {
			a.t.Fatalf("resume %s: %v", how, err)
		}
	})
}

// write overwrites a few keys, so that the history grows but the data does not.
func (a *absence) write(size int64) {
	var writing sync.WaitGroup
	errs := make([]error, resumeWriters)
	for w := range resumeWriters {
		r := random(a.r.Uint64(), 0)
		writing.Go(func() { errs[w] = a.writeAs(w, r, size/resumeWriters) })
	}
	writing.Wait()
	harness.Check(a.t, errors.Join(errs...))
}

func (a *absence) writeAs(writer int, r *rand.Rand, size int64) error {
	text := make([]byte, 2*largestValue)
	for i := range text {
		text[i] = byte('a' + r.IntN(26))
	}
	for size > 0 {
		key := fmt.Sprintf("%d/%d", writer, r.IntN(keysPerWriter))
		value := text[r.IntN(largestValue):][:largestValue>>r.IntN(8)]
		if r.IntN(20) == 0 {
			value = nil
		}
		change, err := a.set(key, value)
		if err != nil {
			return err
		}
		a.mu.Lock()
		a.written.Add(key, change)
		a.mu.Unlock()
		size -= int64(len(value))
	}
	return nil
}

// set deletes the key if the value is nil.
func (a *absence) set(key string, value []byte) (consumer.Change, error) {
	if value == nil {
		result, err := a.kv.Delete(a.t.Context(), key)
		return consumer.Delete(result.Version), err
	}
	result, err := a.kv.Put(a.t.Context(), key, value)
	return consumer.Put(result.Version, value), err
}

func (a *absence) crashAll() {
	if !*killOnly {
		a.cut(a.nodes)
		a.comeBack(a.nodes)
		return
	}
	a.end()
	for _, n := range a.nodes {
		n.Start()
	}
	a.Eventually("all shards are led again", upTimeout, a.led)
}

// reshard splits every shard and merges across the old boundaries, so that no file matches a shard.
func (a *absence) reshard() {
	for _, s := range a.DataShards() {
		a.Must(0, "shard", "split", fmt.Sprint(s.ID), "--at", fmt.Sprint((s.From+s.To)/2))
		a.write(mib)
	}
	a.Eventually("the new shards are led", upTimeout, a.led)
	halves := a.DataShards()
	for i := 1; i+1 < len(halves); i += 2 {
		a.Must(0, "shard", "merge", fmt.Sprint(halves[i].ID))
		a.write(mib)
	}
}

// moveAllTo leaves no replica on the other nodes.
func (a *absence) moveAllTo(targets []*node) {
	a.Eventually("all shards are led", upTimeout, a.led)
	for _, s := range a.Shards() {
		var sources []string
		free := slices.Clone(targets)
		for _, r := range s.Replicas {
			if i := slices.IndexFunc(free, func(n *node) bool { return n.Name == r.Node }); i >= 0 {
				free = slices.Delete(free, i, i+1)
			} else {
				sources = append(sources, r.Node)
			}
		}
		a.trimDisks()
		for i, source := range sources {
			a.Must(0, "shard", "move", fmt.Sprint(s.ID), "--from", source, "--to", free[i].Name)
		}
	}
}

// trimDisks returns the space of deleted files to the machine.
func (a *absence) trimDisks() {
	for _, n := range a.nodes {
		if n.disk != nil {
			n.disk.run("fstrim", n.disk.dir)
		}
	}
}
