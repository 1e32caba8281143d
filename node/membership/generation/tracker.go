package generation

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/shardmap"
)

// maxRuns bounds the runs that a directory lists.
const maxRuns = 256

// ErrStale is wrapped by every error that reports a stale data directory.
var ErrStale = errors.New("the data directory is stale")

// Options configure a Tracker.
type Options struct {
	// Stored is what Save wrote last; nil if it never did.
	Stored *peerv1.GenerationFile
	// Save replaces the stored file durably.
	Save func(*peerv1.GenerationFile) error
	// Now identifies this run, unless the clock is behind the previous run.
	Now time.Time
	// AllowStale accepts the directory whatever peers have seen before, also on later starts.
	AllowStale bool
	// OnStale is called once, when the directory turns out to be stale. It must not block.
	OnStale func(error)
}

// Tracker holds the generations of a node and of its peers. Run, Save and Close need one caller at
// a time; the other methods are safe for concurrent use and never block.
type Tracker struct {
	opts    Options
	unsaved chan struct{} // capacity 1: a peer has started a new run

	mu      sync.Mutex
	file    *peerv1.GenerationFile
	durable *peerv1.Generation // nil until this run has been saved
}

// New starts a run, which is announced after the first Save. It fails if an earlier run found the
// directory to be stale.
func New(o Options) (*Tracker, error) {
	file := &peerv1.GenerationFile{Peers: make(map[string]*peerv1.Generation)}
	proto.Merge(file, o.Stored)
	run := uint64(o.Now.UnixMicro())
	if n := len(file.Runs); n > 0 {
		run = max(run, file.Runs[n-1].GetRun()+1)
	}
	if o.AllowStale {
		file.Runs, file.FirstRun, file.Stale = nil, run, ""
	}
	if file.Stale != "" {
		return nil, staleError(file.Stale)
	}
	if file.Runs = append(file.Runs, &peerv1.Generation{Run: run}); len(file.Runs) > maxRuns {
		file.Runs = file.Runs[1:]
		file.FirstRun = file.Runs[0].GetRun()
	}
	return &Tracker{opts: o, file: file, unsaved: make(chan struct{}, 1)}, nil
}

// Save advances the generation and stores it, with everything learned since the last call.
func (t *Tracker) Save() error {
	t.mu.Lock()
	current := len(t.file.Runs) - 1
	t.file.Runs[current].Tick++
	file := proto.CloneOf(t.file)
	t.mu.Unlock()
	if err := t.opts.Save(file); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.durable = file.Runs[current]
	return nil
}

// Close stores the verdict if the directory has turned out to be stale.
func (t *Tracker) Close() error {
	t.mu.Lock()
	stale := t.file.Stale != ""
	t.mu.Unlock()
	if !stale {
		return nil
	}
	return t.Save()
}

// For returns what this node tells a peer.
func (t *Tracker) For(peer shardmap.NodeID) *peerv1.Generations {
	t.mu.Lock()
	defer t.mu.Unlock()
	return &peerv1.Generations{Own: t.durable, Seen: t.file.Peers[string(peer)]}
}

// CheckRequest returns an error if this node is stale, by this peer's evidence or by earlier one.
func (t *Tracker) CheckRequest(peer shardmap.NodeID, g *peerv1.Generations) error {
	t.mu.Lock()
	seen, evidence := g.GetSeen(), t.file.Stale
	known := seen == nil || seen.GetRun() < t.file.FirstRun || slices.ContainsFunc(t.file.Runs, func(own *peerv1.Generation) bool {
		return own.GetRun() == seen.GetRun() && own.GetTick() >= seen.GetTick()
	})
	t.mu.Unlock()
	switch {
	case evidence != "":
		return staleError(evidence)
	case known:
		return nil
	}
	return t.MarkStale(fmt.Sprintf("node %s has seen newer data under this node id, in a process started at %s",
		peer.Short(), time.UnixMicro(int64(seen.GetRun())).UTC().Format(time.RFC3339)))
}

// CheckResponse is CheckRequest for a peer's answer to For. It also records the peer's generation.
func (t *Tracker) CheckResponse(peer shardmap.NodeID, g *peerv1.Generations) error {
	if err := t.CheckRequest(peer, g); err != nil || g.GetOwn() == nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.file.Peers[string(peer)].GetRun() != g.GetOwn().GetRun() {
		wake.Up(t.unsaved)
	}
	t.file.Peers[string(peer)] = g.GetOwn()
	return nil
}

// MarkStale records evidence that the directory is stale, and returns the error with which the node
// must stop. With AllowStale it does nothing.
func (t *Tracker) MarkStale(evidence string) error {
	if t.opts.AllowStale {
		return nil
	}
	t.mu.Lock()
	first := t.file.Stale == ""
	if first {
		t.file.Stale = evidence
	}
	t.mu.Unlock()
	err := staleError(evidence)
	if first {
		t.opts.OnStale(err)
	}
	return err
}

// keepOnly forgets the peers that have left the cluster.
func (t *Tracker) keepOnly(members []shardmap.NodeID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.file.Peers, func(id string, _ *peerv1.Generation) bool {
		return !slices.Contains(members, shardmap.NodeID(id))
	})
}

func staleError(evidence string) error {
	return fmt.Errorf("%w: %s. It was restored from an older image or copied from another machine. "+
		"Start with an empty data directory and --join, or see docs/operate/divergence.md if it is the best copy left", ErrStale, evidence)
}
