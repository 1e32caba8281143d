package restoresteps

import (
	"context"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// remember keeps what Status may show of a session.
func (v *Service) remember(s *session) {
	shown := &record{now: s.now}
	if s.marked() {
		shown.SharedRestore = proto.CloneOf(s.SharedRestore)
		shown.Plan = nil
		for _, step := range shown.Steps {
			step.Result, step.Fence = nil, 0
		}
	}
	v.known.Store(shown)
}

// Status returns the unfinished shared restore, or nil if there is none or this node does not lead the system shard.
func (v *Service) Status() *adminv1.SharedRestore {
	if v.o.Map().Restoring() == "" {
		return nil
	}
	system, err := v.o.Lead()
	if err != nil {
		v.known.Store(nil)
		return nil
	}
	now := v.o.Clock.Now()
	if known := v.known.Load(); known == nil || now.Sub(known.now).Abs() > statusAge { // no process is calling
		ctx, cancel := context.WithTimeout(context.Background(), statusTimeout)
		defer cancel()
		if s, err := read(ctx, system); err == nil {
			s.now = now
			v.remember(s)
		}
	}
	known := v.known.Load()
	if known == nil || known.SharedRestore == nil {
		return nil
	}
	shown := record{SharedRestore: proto.CloneOf(known.SharedRestore), now: now}
	shown.noteLeases()
	return shown.SharedRestore
}
