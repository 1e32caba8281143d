package kvserver

import (
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
)

const (
	defaultValueBytes = 1 << 20
	defaultFrameBytes = 4 << 20
	// FrameCeiling is the frame of the largest operation, which restores an element of a collection.
	FrameCeiling = state.MaxKeyBytes + collection.MaxElementBytes + frameSlack
)

// sizeLimits are the limits that can change while the server runs. A value is never modified.
type sizeLimits struct {
	kvop.Limits
	frame int
	// storedValue is the highest MaxValueBytes so far. Stored values outlive a lowered limit.
	storedValue int
}

// SetSizeLimits changes the limits for keys and values, derives that for frames from them, and tells
// the connected clients. The limits must be within their ceilings.
func (s *Server) SetSizeLimits(maxKeyBytes, maxValueBytes int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	before, writes := s.sizes.Load(), kvop.Limits{MaxKeyBytes: maxKeyBytes, MaxValueBytes: maxValueBytes}
	if writes == before.Limits {
		return
	}
	frame := Limits{MaxKeyBytes: maxKeyBytes, MaxValueBytes: maxValueBytes}.withDefaults().MaxFrameBytes
	s.sizes.Store(&sizeLimits{Limits: writes, frame: frame, storedValue: max(maxValueBytes, before.storedValue)})
	notice := &kvv1.SizeLimits{MaxKeyBytes: uint32(maxKeyBytes), MaxValueBytes: uint32(maxValueBytes), MaxFrameBytes: uint32(frame)}
	for st := range s.mu.streams {
		st.outbox.pushSizeLimits(notice)
	}
}

// Limits are the limits in force, defaults filled in.
func (s *Server) Limits() Limits {
	l, sizes := s.limits, s.sizes.Load()
	l.MaxKeyBytes, l.MaxValueBytes, l.MaxFrameBytes = sizes.MaxKeyBytes, sizes.MaxValueBytes, sizes.frame
	return l
}
