package raftstore

import "github.com/ringfort/ringfort/raftstore/ephemeral"

// This file connects the replicas to the registry of ephemeral keys. Package ephemeral has the rules.

// Ephemeral returns the registry that takes the node's keep-alives.
func (s *Store) Ephemeral() *ephemeral.Registry { return s.opts.ephemeral }

// ephemeralShard is a Group as its table of ephemeral keys sees it.
type ephemeralShard struct{ *Group }

// ServingTerm implements ephemeral.Shard.
func (g ephemeralShard) ServingTerm() uint64 {
	if t := g.leadership.Load(); t != nil && t.ready.Load() {
		return t.term
	}
	return 0
}

// loadEphemeral fills the table from the machine, so only the machine's owner may call it.
func (g *Group) loadEphemeral() {
	g.ephemeral.Replace(g.machine.Record().Arc, g.machine.Registrations())
}
