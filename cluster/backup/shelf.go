package backup

import (
	"context"
	"fmt"
	"time"
)

const (
	// reusable is how young a pack must be that no backup names, to become part of one. Prune leaves
	// those alone that are younger than orphanAge: longer than that and the longest backup.
	reusable  = 12 * time.Hour
	orphanAge = 48 * time.Hour
)

// shelf is one directory of packs, as a backup finds it. It is not changed by what the backup writes.
type shelf struct {
	to       Storage
	now      time.Time            // of the backup
	there    map[string]int64     // packs that need not be written, and their lengths
	old      map[string]time.Time // the others, and when they were written
	same     map[string]Pack      // of the backup before and of receipts, by Pack.Of
	receipts string               // how their names begin
}

// newShelf sorts the listed objects. before are the packs that the previous backup has among them.
func newShelf(to Storage, listed []Object, before []Pack, receipts string, now time.Time) *shelf {
	s := &shelf{to: to, now: now, there: make(map[string]int64), old: make(map[string]time.Time), same: make(map[string]Pack), receipts: receipts}
	named := make(map[string]bool)
	for _, p := range before {
		named[p.name()], s.same[p.Of] = true, p
	}
	for _, o := range listed {
		if !o.Archived && !o.Retrieved && (named[o.Name] || now.Sub(o.Modified) < reusable) {
			s.there[o.Name] = o.Bytes
		} else {
			s.old[o.Name] = o.Modified
		}
	}
	s.readReceipts(listed)
	return s
}

func (s *shelf) has(p Pack) bool {
	bytes, found := s.there[p.name()]
	return found && bytes == p.Bytes
}

// known returns an encrypted pack with the given records, if the shelf has one.
func (s *shelf) known(of string) (Pack, bool) {
	same, found := s.same[of]
	return same, found && s.has(same)
}

// doomed reports whether a Prune may have decided to remove the object of this name, also one whose clock
// is hours ahead. It would do so though the object is written again.
func (s *shelf) doomed(p *Pack) bool {
	modified, found := s.old[p.name()]
	return found && s.now.Sub(modified) > orphanAge-reusable
}

// skippedFrame is an empty frame that zstd passes over. It gives a pack another name.
const skippedFrame = "\x50\x2a\x4d\x18\x00\x00\x00\x00"

// store writes a pack unless it is there, and returns the bytes written. It may rename the pack by
// appending padding, which must not change what the data means.
func (s *shelf) store(ctx context.Context, pack *Pack, data []byte, padding string) (int64, error) {
	for s.doomed(pack) { // never an encrypted one: its name is new
		data = append(data, padding...)
		pack.SHA256, pack.Bytes = sum(data), int64(len(data))
	}
	if s.has(*pack) {
		if !pack.isIndex() {
			return 0, nil
		}
		// A backup reads its indexes before it ends, so a corrupt one would fail every backup that reuses it.
		if _, err := pack.load(ctx, s.to); !isDamage(err) {
			return 0, err
		}
	}
	if err := s.to.Put(ctx, pack.name(), data); err != nil {
		return 0, fmt.Errorf("write %s: %w", pack.name(), err)
	}
	if pack.hasUniqueName() {
		return pack.Bytes, s.to.Put(ctx, s.receipt(pack), nil)
	}
	return pack.Bytes, nil
}
