package kvserver

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

// notes is an Observer that writes down what it is told.
type notes struct {
	mu     sync.Mutex
	served []string
	failed int
}

func (n *notes) Served(shard shardmap.ShardID, write bool, keys Keys, from, to int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for i := from; i < to; i++ {
		n.served = append(n.served, fmt.Sprintf("%d %t %s", shard, write, keys.Key(i)))
	}
}

func (n *notes) Failed() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.failed++
}

func TestTheObserverSeesOnlyWhatAShardExecutes(t *testing.T) {
	inBubble(t, nil, func(e *env) {
		seen := new(notes)
		e.server.Observe(seen)
		e.lower.refuseAll(kverr.New(kverr.NotLeader, "no"))
		e.upper.set(func() {
			e.upper.onWrite = func(w *replica.Write) {
				w.Done([]state.Result{{Verdict: state.Applied}, {Verdict: state.WrongShard}, {Verdict: state.CondFailed}}, 1, nil)
			}
		})
		e.open().do(
			put(1, "{foo}applied", "v"), put(2, "{foo}moved", "v"), put(3, "{foo}contended", "v"), get(4, "foo"),
			put(5, "bar", "v"), get(6, "bar"), get(7, ""),
		)
		slices.Sort(seen.served)
		if want := []string{"3 false foo", "3 true {foo}applied", "3 true {foo}contended"}; !slices.Equal(seen.served, want) || seen.failed != 5 {
			e.t.Errorf("served %q and %d failures, want %q and 5", seen.served, seen.failed, want)
		}
	})
}
