package recording

import (
	"time"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/shardmap"
)

// mark is a position that has everything which was acknowledged by a time.
type mark struct {
	at     backup.Position
	time   time.Time
	err    error
	asked  time.Time // by the monotonic clock
	agreed bool      // as in a Reading
	// ahead says that some versions are ahead of the clock, so they do not tell when changes were made.
	ahead bool
	site  backup.SiteInfo // from before the position was asked for
}

// coveredBy returns the time up to which p has all changes, or zero. Until p reaches the mark, the slot
// that is furthest behind decides, since shards catch up at different speeds (BS8).
func (m *mark) coveredBy(p backup.Position) time.Time {
	if m.ahead && !m.at.Within(p) {
		return time.Time{}
	}
	until := m.time.UnixMicro()
	for _, s := range m.at.Common(p) {
		if version := p.At(s.From); version < m.at.At(s.From) {
			until = min(until, int64(version))
		}
	}
	return time.UnixMicro(until).Add(-backup.ClocksApart)
}

// momentIn returns the latest state of the cluster within p that the mark can vouch for, or nil (SB8).
func (m *mark) momentIn(p backup.Position) backup.Position {
	switch reached := m.at.Within(p); {
	case reached && time.Since(m.asked) <= backup.ClocksApart:
		return p
	case reached:
		return m.at
	case m.ahead:
		return nil
	}
	return m.at.UpTo(p).UpTo(backup.Position{{From: 0, To: shardmap.Slots, Version: uint64(m.coveredBy(p).Add(backup.ClocksApart).UnixMicro())}})
}
