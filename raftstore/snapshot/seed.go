package snapshot

import (
	"bytes"
	"context"
	"fmt"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// SeedSpec describes the first state of a shard that is loaded from a backup.
type SeedSpec struct {
	Record shardmap.Record // with one replica
	Bytes  uint64          // an estimate
	// Now is the time of the cluster. Its value in the first attempt becomes the version of all keys.
	Now uint64
	// TTLsAt, if set, gives keys the TTLs that they had left at that time.
	TTLsAt uint64
}

// Seed stages the first state of a shard, as if it were a snapshot. It belongs to one goroutine.
type Seed struct {
	tables    builder
	deadlines sorter // of the current slot, whose expiration index follows its data

	slots           shardmap.Arc // those that are still to come
	version, ttlsAt uint64
	last            []byte // the previous data key
	key, value      []byte // buffers
}

// seedView names the contents of a seed's tables by its version and TTLsAt. A resumed attempt must
// derive the same keys from the records that it is sent again (SD2).
const seedView = "seed %d %d"

// BeginSeed begins or resumes a seed whose log will start after index. The caller must close it.
func (s *Staging) BeginSeed(ctx context.Context, source *Source, spec SeedSpec, index, term uint64, configuration []byte) (*Seed, error) {
	rec, member := spec.Record, spec.Record.Replicas[0]
	seed := &Seed{slots: rec.Arc}
	interrupted := s.Progress(uint64(rec.Shard), member.ID).View
	if _, err := fmt.Sscanf(interrupted, seedView, &seed.version, &seed.ttlsAt); err != nil || seed.ttlsAt != spec.TTLsAt {
		seed.version, seed.ttlsAt = spec.Now, spec.TTLsAt
	}
	in, err := s.Begin(Offer{
		Group: uint64(rec.Shard), Replica: member.ID, Index: index, Term: term, Arc: rec.Arc, Bytes: spec.Bytes,
		TableFormat: source.version, Source: member.Node, View: fmt.Sprintf(seedView, seed.version, seed.ttlsAt),
	})
	if err != nil {
		return nil, err
	}
	seed.tables, seed.deadlines = builder{ctx: ctx, source: source, in: in}, sorter{source: source, in: in}
	if err = seed.tables.resume(); err == nil && seed.tables.kept != nil {
		// The last slot is repeated whole, because its expiration index needs all of its keys.
		seed.slots.From, err = state.SlotOfKey(seed.tables.kept)
	}
	if err == nil {
		err = state.CreateSeeded(&seed.tables, rec, index, term, configuration, state.Seed{Version: seed.version})
	}
	if err != nil {
		seed.Close()
		return nil, err
	}
	return seed, nil
}

// From returns the first slot whose keys are still to be added.
func (s *Seed) From() shardmap.Slot { return s.slots.From }

// Add adds a string, unless it has expired. Keys must come in the order of their slots and names.
func (s *Seed) Add(key, data []byte, expires uint64) error {
	slot := shardmap.SlotOf(key)
	s.key = state.DataKey(s.key[:0], slot, key)
	if _, _, fits := state.ParseDataKey(s.key); !fits || len(data) > state.MaxValueBytes || expires > state.MaxVersion {
		return kverr.New(kverr.Invalid, "key %.100q has an invalid name, size or expiration time", key)
	}
	if !s.slots.Contains(slot) || bytes.Compare(s.key, s.last) <= 0 {
		return kverr.New(kverr.Invalid, "key %.100q of slot %d is out of order, or belongs to another shard", key, slot)
	}
	s.last = append(s.last[:0], s.key...)
	if slot != s.slots.From {
		if err := s.endSlot(); err != nil {
			return err
		}
		s.slots.From = slot
	}
	v := state.Value{Version: s.version, Data: data, Expires: expires}
	if expires != 0 && s.ttlsAt != 0 {
		left := expires - min(expires, s.ttlsAt)
		v.Expires = min(s.version+left, state.MaxVersion)
	}
	if v.Due(s.version) {
		return nil
	}
	if v.Expires != 0 {
		if err := s.deadlines.add(state.DeadlineKey(nil, slot, v.Expires, key)); err != nil {
			return err
		}
	}
	s.value = v.AppendTo(s.value[:0])
	return s.tables.Set(s.key, s.value)
}

func (s *Seed) endSlot() error {
	return s.deadlines.drain(func(key []byte) error { return state.SetDeadline(&s.tables, key) })
}

// Finish completes and verifies the staging, for Staging.Take.
func (s *Seed) Finish() (Descriptor, error) {
	if err := s.endSlot(); err != nil {
		return Descriptor{}, err
	}
	return s.tables.finish()
}

// Close keeps the complete tables for another attempt, unless they were ingested or are unusable.
func (s *Seed) Close() { s.tables.abort() }
