// This file exports what tests/gate needs. Product code must not use it; see docs/design/structure.md.

package group

import (
	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/transport"
)

// Machine returns the replica's state machine.
func (g *Group) Machine() *state.Machine { return g.machine }

// ApplyBatch applies entries as Raft would.
func (g *Group) ApplyBatch(logs []*raft.Log) { (*fsm)(g).ApplyBatch(logs) }

// ApplySome applies a prefix of the entries, and returns its length.
func (g *Group) ApplySome(logs []*raft.Log) (int, error) { return g.applySome(logs) }

// NewLogGuard returns a guard like the one that the transport consults.
func (g *Group) NewLogGuard() transport.LogGuard { return &logGuard{group: g} }
