package group

import (
	"context"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// SwitchSite returns slots that have this switch or a later one. For a seal, their transactions have
// ended too. This replica must lead. The call can be repeated, and ctx must have a deadline, because
// Raft may drop the entry without notice.
func (g *Group) SwitchSite(ctx context.Context, s state.SiteSwitch) (slots shardmap.Arc, err error) {
	t := g.role.Leadership()
	if t == nil || !t.Ready() {
		return slots, g.role.Unavailable()
	}
	if err := g.applied.Frozen(); err != nil {
		return slots, err
	}
	if g.applied.Current().SiteEpoch < s.Epoch {
		g.role.Raft().Apply(s.AppendTo(nil), 0) // its future may never resolve
	}
	err = g.role.PollUntil(ctx, t, func() bool {
		applied := g.applied.Current()
		slots = applied.Record.Arc
		settled := s.Mode != state.Sealed || len(g.Locks().LockedKeys()) == 0
		// A split may just have taken the locks away.
		return applied.SiteEpoch >= s.Epoch && settled && g.Record().ArcEpoch == applied.Record.ArcEpoch
	})
	return slots, err
}
