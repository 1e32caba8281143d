package verify

import (
	"bytes"
	"errors"
	"log/slog"
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/storage/keyindex"
)

// Inspector finds out which replicas a damaged table concerns. Pebble names a
// range of keys that may be wider than the damage, so every replica in it is read
// once, whole, and only those that cannot be read are quarantined.
type Inspector struct {
	engine *storage.Engine
	opts   InspectorOptions
	wanted chan struct{} // capacity 1

	mu struct {
		sync.Mutex
		from, to []byte // what to look at; nil for nothing
		inIndex  bool   // a table of the key index is damaged
		cause    error
		reported map[string]bool // files told of: every read of a damaged one is an event
	}
}

// InspectorOptions configure an Inspector. All are required.
type InspectorOptions struct {
	Groups     func() []*group.Group // lists the running replicas
	Quarantine func(g *group.Group, reason error)
	Logger     *slog.Logger
}

// NewInspector returns an inspector. The engine need not be open before Run.
func NewInspector(engine *storage.Engine, o InspectorOptions) *Inspector {
	return &Inspector{engine: engine, opts: o, wanted: make(chan struct{}, 1)}
}

// Suspect is called by Pebble's readers, of whatever kind, also with its locks held.
func (i *Inspector) Suspect(info pebble.DataCorruptionInfo) {
	i.mu.Lock()
	from, to := info.Bounds.Start, info.Bounds.End.Key
	if i.mu.from == nil || bytes.Compare(from, i.mu.from) < 0 {
		i.mu.from = append([]byte{}, from...)
	}
	if bytes.Compare(to, i.mu.to) > 0 {
		i.mu.to = append([]byte{}, to...)
	}
	i.mu.cause = info.Details
	first := !i.mu.reported[info.Path]
	if i.mu.reported == nil {
		i.mu.reported = make(map[string]bool)
	}
	i.mu.reported[info.Path] = true
	if index, _ := keyindex.Bounds(); first && bytes.Compare(to, index) >= 0 {
		i.mu.inIndex = true
	}
	i.mu.Unlock()
	if first {
		i.opts.Logger.Error("the state database is damaged; checking which replicas are affected", "info", info.String())
	}
	wake.Up(i.wanted)
}

// Run inspects the suspected replicas until the engine stops or fails.
func (i *Inspector) Run() {
	for {
		select {
		case <-i.wanted:
			i.inspect()
		case <-i.engine.Context().Done():
			return
		}
	}
}

func (i *Inspector) inspect() {
	i.mu.Lock()
	from, to, inIndex, cause := i.mu.from, i.mu.to, i.mu.inIndex, i.mu.cause
	i.mu.from, i.mu.to, i.mu.inIndex = nil, nil, false
	i.mu.Unlock()
	if inIndex {
		i.engine.Index().Rebuild(cause)
	}
	for _, g := range i.opts.Groups() {
		first, end := state.Span(g.Record().Arc)
		if bytes.Compare(end, from) <= 0 || bytes.Compare(to, first) < 0 {
			continue
		}
		switch err := g.Applied().Readable(); {
		case storage.Damaged(err):
			i.opts.Quarantine(g, errors.Join(err, cause))
		case err != nil: // that is no reason to give the replica up for good
			i.opts.Logger.Error("could not check a replica for damage", "shard", g.Shard(), "err", err)
		}
	}
}
