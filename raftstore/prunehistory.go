package raftstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringfort/ringfort/raftstore/logstore"
	"github.com/ringfort/ringfort/shardmap"
)

// This file deletes the history files of replicas that were removed or cannot be trusted (HF5).

// pruneTimeout keeps a hung disk from holding the turn of lifecycle.
const pruneTimeout = 15 * time.Second

// pruneHistory durably deletes the files that no replica may use. The caller has the turn of
// lifecycle, without which the node gains no slots.
func (s *Store) pruneHistory() error {
	stored, err := s.storedRecords()
	if err != nil {
		return err
	}
	return s.dropHistoryFiles(s.slotOwners(stored.records).unwanted)
}

// pruneHistoryAtBoot finishes what a crash interrupted. The files of a copied directory may be newer
// than its logs, and then hold writes that are lost.
func (s *Store) pruneHistoryAtBoot(records []shardmap.Record) error {
	if s.opts.MaybeRolledBack {
		if err := s.historyFiles.MarkLost(s.opts.Clock.WallMicros()); err != nil { // the disk may be full
			s.opts.Logger.Warn("could not record the rollback in the change history; use --allow-stale-data for the next start too", "err", err)
		}
		return s.dropHistoryFiles(func(shardmap.Arc) bool { return true })
	}
	s.warnUnpruned(s.dropHistoryFiles(s.slotOwners(records).unwanted))
	return nil
}

func (s *Store) dropHistoryFiles(unwanted func(shardmap.Arc) bool) error {
	ctx, cancel := context.WithTimeout(s.running, pruneTimeout)
	defer cancel()
	if err := errors.Join(s.backfill.Abandon(ctx), s.historyFiles.Drop(ctx, unwanted)); err != nil {
		return fmt.Errorf("raftstore: delete history files in %s: %w", s.opts.Dir, err)
	}
	return nil
}

// warnUnpruned is for the failures that only cost disk space. A quarantined replica keeps others off
// its slots, and is not retired until its files are gone.
func (s *Store) warnUnpruned(err error) {
	if err != nil && !s.isStopping() {
		s.opts.Logger.Warn("could not delete the history of a stopped replica; retrying at the next removal or start", "err", err)
	}
}

// slotOwners is the slots of a node's replicas.
type slotOwners struct {
	sound, quarantined []shardmap.Arc
	unreadable         bool // the slots of a quarantined replica are unknown
}

// slotOwners goes by the stored records, because during a split, a merge or a restart some slots have
// no running replica.
func (s *Store) slotOwners(records []shardmap.Record) (o slotOwners) {
	for _, rec := range records {
		id := s.residentOf(rec)
		if _, held := s.quarantined.get(rec.Shard); held {
			o.quarantined = append(o.quarantined, rec.Arc)
		} else if id != 0 && !s.log.IsRetired(logstore.Member{Group: uint64(rec.Shard), Replica: uint64(id)}) {
			o.sound = append(o.sound, rec.Arc)
		}
	}
	for _, g := range s.Groups() { // damage may hide its record
		o.sound = append(o.sound, g.Record().Arc)
	}
	o.unreadable = len(o.quarantined) < len(s.Quarantined())
	return o
}

func (o slotOwners) unwanted(slots shardmap.Arc) bool {
	suspect := slices.ContainsFunc(o.quarantined, slots.Overlaps) || o.unreadable && !o.allSound(slots)
	return suspect || !slices.ContainsFunc(o.sound, slots.Overlaps)
}

func (o slotOwners) allSound(slots shardmap.Arc) bool {
	for slots.Valid() {
		i := slices.IndexFunc(o.sound, func(arc shardmap.Arc) bool { return arc.Contains(slots.From) })
		if i < 0 {
			return false
		}
		slots.From = o.sound[i].To
	}
	return true
}
