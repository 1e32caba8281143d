package state

import (
	"encoding/binary"
	"slices"

	"github.com/ringfort/ringfort/shardmap"
)

// SiteMode says whose writes a shard applies (docs/design/standby.md).
type SiteMode uint8

// The modes. The numbers are on disk.
const (
	Serving SiteMode = 0
	// Sealed refuses new writes and transactions, but finishes those that are prepared.
	Sealed SiteMode = 1
	// Standby applies only replays, and expires no key.
	Standby SiteMode = 2
)

// SiteSwitch is a log entry of its own that changes the mode.
type SiteSwitch struct {
	Mode SiteMode
	// Epoch must exceed that of the last switch, so that a delayed one has no effect.
	Epoch uint64
	// Floor is set by a promotion. Later versions exceed it, and the history ends as after a Discard.
	Floor uint64
}

// site is the result of the last switch. A shard that has had none stores nothing.
type site struct {
	mode    SiteMode
	epoch   uint64
	cursors []replayCursor // one for each slot of the shard in Standby mode, and otherwise nil
}

const (
	// An encoded switch is the format, u8 = 68, followed by its fields as uvarints.
	siteSwitchFormat = leaseSwitchFormat + 1
	// A stored site is the format, the mode and the epoch, followed by the length, round and operations
	// of each run of equal cursors. All but the format are uvarints.
	storedSiteFormat = 1
)

func appendUvarints(dst []byte, values ...uint64) []byte {
	for _, v := range values {
		dst = binary.AppendUvarint(dst, v)
	}
	return dst
}

// AppendTo appends the encoded entry to dst.
func (s SiteSwitch) AppendTo(dst []byte) []byte {
	return appendUvarints(append(dst, siteSwitchFormat), uint64(s.Mode), s.Epoch, s.Floor)
}

// IsSiteSwitch reports whether the data of a log entry is a SiteSwitch.
func IsSiteSwitch(data []byte) bool { return len(data) > 0 && data[0] == siteSwitchFormat }

// DecodeSiteSwitch is the inverse of AppendTo.
func DecodeSiteSwitch(b []byte) (SiteSwitch, error) {
	c, err := open("site switch", b, siteSwitchFormat)
	if err != nil {
		return SiteSwitch{}, err
	}
	s := SiteSwitch{Mode: SiteMode(c.limited(uint64(Standby))), Epoch: c.uvarint(), Floor: c.limited(maxFloor)}
	return s, c.finish("site switch")
}

// maxFloor keeps a damaged recording from using up the versions of a shard.
const maxFloor = MaxVersion / 4 * 3

// ApplySiteSwitch applies a SiteSwitch, and reports whether it has ended the shard's history.
func (m *Machine) ApplySiteSwitch(w Writer, index, term uint64, data []byte) (discards bool, err error) {
	m.marks, m.changes = m.marks[:0], m.changes[:0]
	if err := m.advance(index, term); err != nil {
		return false, err
	}
	s, err := DecodeSiteSwitch(data)
	if err != nil || s.Epoch <= m.site.epoch || m.lineage.Frozen() {
		return false, m.fail(err)
	}
	m.site = m.site.switched(s.Mode, s.Epoch, m.record.Arc)
	if s.Floor != 0 {
		m.position.LastVersion = max(m.position.LastVersion+1, m.position.ShardTime, s.Floor)
	}
	return s.Floor != 0, m.fail(m.site.write(w, m.record.Arc.From))
}

// Site returns the mode, and the epoch of the switch that has set it.
func (m *Machine) Site() (SiteMode, uint64) { return m.site.mode, m.site.epoch }

// refuses reports whether the mode rules out an operation that is not a step or a replay (SB3).
func (s *site) refuses(kind OpKind) bool {
	if kind == OpSweep {
		return s.mode == Standby
	}
	return s.mode != Serving && !kind.isUpkeep()
}

// isUpkeep reports whether a shard needs an operation even while it serves no clients.
func (k OpKind) isUpkeep() bool {
	return k == OpReclaim || k == OpUnindex || k == OpBuildRanks || k == OpEvict
}

func (s site) switched(mode SiteMode, epoch uint64, slots shardmap.Arc) site {
	s.mode, s.epoch = mode, epoch
	if mode != Standby {
		s.cursors = nil
	} else if s.cursors == nil {
		s.cursors = make([]replayCursor, slots.Len())
	}
	return s
}

// splitSite gives the child of a split its part. The record must still be the parent's old one.
func (m *Machine) splitSite(w Writer, at shardmap.Slot) error {
	child := m.site
	if kept := at - m.record.Arc.From; m.site.mode == Standby {
		m.site.cursors, child.cursors = m.site.cursors[:kept], m.site.cursors[kept:]
	}
	if err := child.write(w, at); err != nil {
		return err
	}
	return m.site.write(w, m.record.Arc.From)
}

// mergeSite takes the later switch of two shards, which the other one was about to get.
func (m *Machine) mergeSite(w Writer, right *Machine) error {
	later := m.site
	if right.site.epoch > later.epoch {
		later = right.site
	}
	if later.epoch == 0 {
		return nil
	}
	later.cursors = slices.Concat(
		m.site.switched(later.mode, later.epoch, m.record.Arc).cursors,
		right.site.switched(later.mode, later.epoch, right.record.Arc).cursors)
	m.site = later
	if err := w.Delete(ownKey(right.record.Arc.From, ownSite)); err != nil {
		return err
	}
	return m.site.write(w, m.record.Arc.From)
}

func (s *site) write(w Writer, from shardmap.Slot) error {
	if s.epoch == 0 {
		return nil
	}
	value := appendUvarints([]byte{storedSiteFormat}, uint64(s.mode), s.epoch)
	for rest := s.cursors; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n] == rest[0] {
			n++
		}
		value = appendUvarints(value, uint64(n), rest[0].round, rest[0].ops)
		rest = rest[n:]
	}
	return w.Set(ownKey(from, ownSite), value)
}

func loadSite(r Reader, slots shardmap.Arc) (site, error) {
	b, found, err := r.Get(ownKey(slots.From, ownSite))
	if err != nil || !found {
		return site{}, err
	}
	c, err := open("stored site", b, storedSiteFormat)
	if err != nil {
		return site{}, err
	}
	s := site{mode: SiteMode(c.limited(uint64(Standby))), epoch: c.uvarint()}
	for s.mode == Standby && len(s.cursors) < slots.Len() && c.ok() {
		n := c.limited(uint64(slots.Len() - len(s.cursors)))
		s.cursors = append(s.cursors, slices.Repeat([]replayCursor{{c.uvarint(), c.uvarint()}}, int(n))...)
	}
	return s, c.finish("stored site")
}
