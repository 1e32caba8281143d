package power

import (
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/tests/consumer"
	"github.com/ringfort/ringfort/tests/harness"
)

const (
	// fullLoad is how many acknowledged writes each writer has when power goes.
	fullLoad = 5
	// loadTimeout bounds the time until then.
	loadTimeout = 60 * time.Second
	// shown bounds the findings that are shown of a cut.
	shown = 10
)

// run is one run of the test.
type run struct {
	t       *testing.T
	r       *rand.Rand
	cluster *cluster
	load    *load

	state   map[string]item // what was read last
	effects []effect        // since then, and those still in doubt
	cuts    struct{ all, again, majority, one int }
	lost    int // effects of acknowledged writes
	wrong   int // findings

	first    client.Token       // before all writes
	changes  consumer.Log       // of those that were acknowledged
	consumer *consumer.Consumer // catches up after each cut
}

func TestPowerCuts(t *testing.T) {
	switch {
	case *cutsWanted == 0:
		t.Skip("NOT RUN: power cuts of real nodes take minutes and need root; run make fault-power")
	case os.Geteuid() != 0:
		t.Skip("NOT RUN: NEEDS ROOT to mount file systems; run make fault-power as root")
	}
	seed, began := newSeed(), time.Now()
	t.Logf("seed %d", seed)
	x := &run{t: t, r: random(seed, 1)}
	x.cluster = newCluster(t, random(seed, 2), 16<<30, harness.Config{
		FirstPort: 26601, Nodes: nodeCount, Init: []string{"--shards", fmt.Sprint(shards)},
		Flags: []string{"--history-bytes", "12GiB", "--ballast-size", "16MiB"}, // no history of the run is deleted
	})
	x.load = newLoad(t, x.cluster, seed)
	first, err := consumer.Now(t.Context(), x.load.clients[0])
	harness.Check(t, err)
	x.first, x.changes, x.consumer = first, make(consumer.Log), consumer.From(first)
	for i := range *cutsWanted {
		switch i % 5 {
		case 1:
			x.cutSome(1)
			x.cuts.one++
		case 3:
			x.cutSome(nodeCount/2 + 1)
			x.cuts.majority++
		}
		x.cutAll(i%3 == 2)
		if x.wrong > 0 {
			break
		}
	}
	if x.wrong == 0 {
		x.replay()
	}
	x.finish(seed, time.Since(began))
}

// cutAll takes the power of all nodes under full load, and sometimes once more
// while they recover and are written to.
func (x *run) cutAll(again bool) {
	x.fullLoad()
	x.cluster.cut(x.cluster.nodes)
	x.stop()
	x.cuts.all++
	if again {
		x.cluster.start(x.cluster.nodes)
		x.load.start()
		x.cluster.pause(between(x.r, 0, 3*time.Second))
		x.cluster.cut(x.cluster.nodes)
		x.stop()
		x.cuts.again++
	}
	x.cluster.comeBack(x.cluster.nodes)
	x.verify(fmt.Sprintf("cut %d of all nodes", x.cuts.all))
	x.effects = nil // what was in doubt died with the power
}

// cutSome takes the power of some nodes under full load. The load goes on, and gets on
// when a majority is there again.
func (x *run) cutSome(n int) {
	var nodes []*node
	for _, i := range x.r.Perm(nodeCount)[:n] {
		nodes = append(nodes, x.cluster.nodes[i])
	}
	x.fullLoad()
	x.cluster.cut(nodes)
	if n <= nodeCount/2 {
		x.progress()
	} else {
		x.cluster.pause(between(x.r, 0, time.Second))
	}
	x.cluster.comeBack(nodes)
	x.progress()
	x.stop()
	x.verify(fmt.Sprintf("a cut of %d nodes", n))
	x.effects = unsettled(x.effects, x.state)
}

// fullLoad starts the load and returns at a moment in the middle of it.
func (x *run) fullLoad() {
	x.load.start()
	x.cluster.Eventually("every writer writes", loadTimeout, func() bool { return x.load.least() >= fullLoad })
	x.cluster.pause(between(x.r, 0, 2500*time.Millisecond))
}

// progress waits until writes are acknowledged that began after now: more than there
// are writers.
func (x *run) progress() {
	x.t.Helper()
	now := x.load.all()
	x.cluster.Eventually("writes go on", loadTimeout, func() bool { return x.load.all() > now+2*writers })
}

func (x *run) stop() { x.effects = append(x.effects, x.load.stop()...) }

// verify reads all keys and checks.
func (x *run) verify(after string) {
	x.t.Helper()
	if x.cluster.refused > 0 {
		x.wrong++
		x.t.Logf("after %s: a node refuses to start", after)
		return
	}
	state := x.load.read()
	var told [3]int
	for _, e := range x.effects {
		told[e.outcome]++
		if e.outcome == acknowledged {
			x.changes.Add(e.key, e.change())
		}
	}
	found, lost := check(x.state, x.effects, state), 0
	found = append(found, x.checkHistory(x.consumer)...)
	for i, f := range found {
		lost += f.lost
		if i < shown && *mutantWanted == "" {
			x.t.Errorf("after %s: %s", after, f.text)
		} else if i < shown {
			x.t.Logf("after %s: %s", after, f.text)
		}
	}
	if len(found) > 0 {
		x.t.Logf("the last cut began at %v; writes' times are on the same clock", x.cluster.lastCut.Sub(x.load.began))
	}
	x.t.Logf("after %s: %d keys; since the last look %d effects acknowledged, %d in doubt, %d refused; %d of the acknowledged ones lost, %d findings",
		after, len(state), told[acknowledged], told[inDoubt], told[refused], lost, len(found))
	x.state, x.lost, x.wrong = state, x.lost+lost, x.wrong+len(found)
	if x.wrong == 0 {
		x.cluster.Agree()
	}
}

// finish looks at the disks and sums up.
func (x *run) finish(seed uint64, took time.Duration) {
	c := x.cluster
	c.end()
	for _, n := range c.nodes {
		n.disk.unmount()
		n.disk.check()
	}
	acked, doubts := x.load.total[acknowledged].Load(), x.load.total[inDoubt].Load()
	x.t.Logf("RESULT seed %d: %d cuts of all nodes under load (%d of them followed by another one during recovery), %d of a majority, %d of one node, in %v; "+
		"%d writes acknowledged, %d in doubt, %d refused; %d effects of acknowledged ones lost, %d findings; longest recovery until all shards were led %v; "+
		"disks went within %v of each other",
		seed, x.cuts.all, x.cuts.again, x.cuts.majority, x.cuts.one, took.Round(time.Second),
		acked, doubts, x.load.total[refused].Load(), x.lost, x.wrong, c.slow.Round(10*time.Millisecond), c.spread.Round(time.Microsecond))
	if *mutantWanted != "" {
		if x.wrong == 0 {
			x.t.Errorf("nobody noticed %s", *mutantWanted)
		}
		return
	}
	if doubts == 0 || acked < int64(x.cuts.all)*writers*fullLoad {
		x.t.Error("too quiet a run")
	}
}
