package scan

import (
	"bytes"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// This file hides expired keys, and tells a transaction which keys it has missed and when its result ends (EV1).

// Expiration is the shard time at which a key of some slots expires.
type Expiration struct {
	Slots shardmap.Arc
	Time  uint64
}

type firstExpiration struct {
	time  uint64 // 0 for none
	isNew bool
}

const maxExpiredBytes = 64 << 10

// expired reports whether the key at the cursor, which has this value, is to be passed over.
func (p *probe) expired(v *state.Value) bool {
	if v.Expires == 0 {
		return false
	}
	slot, stored, _ := state.ParseDataKey(p.at.Key())
	return p.keyExpired(slot, stored, v)
}

// keyExpired is expired for a key that the cursor need not be at.
func (p *probe) keyExpired(slot shardmap.Slot, stored []byte, v *state.Value) bool {
	if v.Expires == 0 {
		return false
	}
	part := p.parts.search(slot)
	if !v.Due(p.parts[part].Now) || p.locked[string(stored)] {
		p.noteExpiration(part, v.Expires)
		return false
	}
	if p.listsExpired && p.passedBytes < maxExpiredBytes {
		key, _ := p.db.Load(stored)
		p.passed = append(p.passed, bytes.Clone(key))
		p.passedBytes += len(key) + itemOverhead
	}
	return true
}

func (p *probe) noteExpiration(part int, time uint64) {
	if p.first == nil {
		p.first = make([]firstExpiration, len(p.parts))
	}
	if known := p.first[part].time; known == 0 || time < known {
		p.first[part] = firstExpiration{time: time, isNew: true}
	}
}

// TakeExpired returns keys that were passed over since its last call, up to about maxExpiredBytes of them.
func (s *Scan) TakeExpired() [][]byte {
	keys := s.probe.passed
	s.probe.passed, s.probe.passedBytes = nil, 0
	return keys
}

// TakeFirstExpirations returns when the first of the examined keys expires in each part, apart from those
// that were passed over. It leaves out the parts for which it has already returned that time.
func (s *Scan) TakeFirstExpirations() (first []Expiration) {
	for i := range s.probe.first {
		if f := &s.probe.first[i]; f.isNew {
			first = append(first, Expiration{Slots: s.probe.parts[i].Slots, Time: f.time})
			f.isNew = false
		}
	}
	return first
}
