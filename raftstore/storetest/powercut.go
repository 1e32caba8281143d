package storetest

import (
	"math/rand/v2"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/testing/failpoint"
)

// PowerCut is a crash that a failpoint will cause.
type PowerCut struct {
	Node *Node
	mu   sync.Mutex
	left *vfs.MemFS // what is left of the disk; nil before it happened
}

// CutPowerAt fences the node when it first comes to a failpoint, and keeps what the
// disk then held for sure, with a share of what it did not.
func (n *Node) CutPowerAt(at failpoint.Name, unsyncedPercent int, seed uint64) *PowerCut {
	p := &PowerCut{Node: n}
	n.Fail.Hook(func(got failpoint.Name) {
		p.mu.Lock()
		defer p.mu.Unlock()
		if got != at || p.left != nil {
			return
		}
		n.Cluster.Isolate(n.ID, true)
		p.left = n.FS.CrashClone(vfs.CrashCloneCfg{
			UnsyncedDataPercent: unsyncedPercent, RNG: rand.New(rand.NewPCG(seed, 1)),
		})
	})
	return p
}

// Happened reports whether the node has reached the failpoint.
func (p *PowerCut) Happened() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.left != nil
}

// Restart stops what has become of the node and starts it on what was left.
func (p *PowerCut) Restart() {
	n := p.Node
	n.Fail.Hook(nil)
	n.Stop()
	n.FS = p.left
	n.Listen()
	n.Cluster.Isolate(n.ID, false)
	n.Start()
}
