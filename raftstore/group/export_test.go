package group

import (
	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/transport"
)

func (g *Group) Machine() *state.Machine { return g.machine }

func (g *Group) ApplyBatch(logs []*raft.Log) { (*fsm)(g).ApplyBatch(logs) }

func (g *Group) ApplySome(logs []*raft.Log) (int, error) { return g.applySome(logs) }

func (g *Group) NewLogGuard() transport.LogGuard { return &logGuard{group: g} }
