package client

import (
	"cmp"
	"errors"
	"slices"
	"sync"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// A scan hides an expired key before the history shows its removal (EV1). This file keeps a transaction from
// committing on a key that another scan has hidden:
//
//   - The commit names the first expirations of the keys that its scans have seen, and fails from then on.
//   - The scan of a transaction that may write removes the keys that it hides, as a get does. That also fails the
//     commits which know only the history.
//
// A scan also sends the first expirations of its run, so that it hides no key that an earlier read has seen (RG9).

// errRemovedExpired ends a try that has returned nothing yet, and whose range it has just changed itself.
var errRemovedExpired = errors.New("the scan has removed expired keys")

// removeExpired ends the try or the part if the scan has passed over any keys. The next try keeps this one's
// time, or it might never begin on a range in which keys expire all the time.
func (s *scan) removeExpired() error {
	expired := s.expired
	s.expired = nil
	if len(expired) == 0 || !s.removesExpired {
		return nil
	}
	keys := make([]string, len(expired))
	for i, key := range expired {
		keys[i] = string(key)
	}
	results, err := s.client.GetMany(s.ctx, keys, Piecewise(), KeysOnly(), WithoutCache())
	if err != nil {
		return err
	}
	s.expiredBy = cmp.Or(s.expiredBy, s.position.expiredBy)
	remains := func(r GetResult) bool {
		return !r.Item.Expires.IsZero() && !r.Item.Expires.After(shardInstant(s.expiredBy))
	}
	if slices.ContainsFunc(results, remains) { // the disk is full, so nothing commits either
		s.removesExpired = false
		return nil
	}
	if s.consistent && len(s.last) == 0 {
		return errRemovedExpired
	}
	return errScanRest
}

// firstExpirations collects when the first key expires that some scans have seen. Each shard has its own time.
// It is safe for concurrent use, and a nil one stays empty.
type firstExpirations struct {
	keys Keys // of the scan, unless it belongs to a run

	mu    sync.Mutex
	times map[shardmap.Arc]uint64
}

// forPageOf returns the collection for a scan whose earlier pages may have had this one.
func (e *firstExpirations) forPageOf(keys Keys) *firstExpirations {
	if e != nil && e.keys == keys {
		return e
	}
	return &firstExpirations{keys: keys}
}

func (e *firstExpirations) note(page []*kvv1.ArcVersion) {
	for _, first := range page {
		e.add(shardmap.Arc{From: shardmap.Slot(first.GetArc().GetFrom()), To: shardmap.Slot(first.GetArc().GetTo())}, first.GetVersion())
	}
}

func (e *firstExpirations) add(slots shardmap.Arc, time uint64) {
	if e == nil {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.times == nil {
		e.times = make(map[shardmap.Arc]uint64)
	}
	e.times[slots] = min(cmp.Or(e.times[slots], time), time)
}

// reachedBy reports whether any of the times is at most this one, whatever its shard.
func (e *firstExpirations) reachedBy(time uint64) bool {
	return slices.ContainsFunc(e.proto(), func(first *kvv1.ArcVersion) bool { return first.Version <= time })
}

func (e *firstExpirations) reset() {
	if e == nil {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	clear(e.times)
}

func (e *firstExpirations) proto() (pb []*kvv1.ArcVersion) {
	if e == nil {
		return nil
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	for slots, time := range e.times {
		pb = append(pb, &kvv1.ArcVersion{Arc: &kvv1.Arc{From: uint32(slots.From), To: uint32(slots.To)}, Version: time})
	}
	return pb
}

// noteExpiration takes the result of a get. The key of a lock does not count, because it is renewed.
func (tx *Tx) noteExpiration(item Item) {
	if item.Expires.IsZero() || tx.terms.isLockKey(item.Key) {
		return
	}
	slot := slotOf(item.Key)
	slots := shardmap.Arc{From: slot, To: slot + 1}
	if route := tx.rounds.client.topology.lookup(slot); route != nil { // so that the list stays short
		slots = route.record.Arc
	}
	tx.rounds.expirations.add(slots, uint64(item.Expires.UnixMicro()))
}
