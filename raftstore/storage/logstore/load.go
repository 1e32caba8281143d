package logstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/storage/segments"
	"github.com/ringfort/ringfort/shardmap"
)

// load builds the state of all groups and replicas from what is stored.
func (d *DB) load(c segments.Contents) error {
	if err := d.checkFormat(c.Records[string(formatKey)]); err != nil {
		return err
	}
	for _, key := range slices.Sorted(maps.Keys(c.Records)) {
		if err := d.loadRecord([]byte(key), c.Records[key]); err != nil {
			return err
		}
	}
	for id := range c.Groups {
		d.Group(id)
	}
	for _, id := range slices.Sorted(maps.Keys(d.mu.groups)) {
		g := d.mu.groups[id]
		if err := g.checkRecords(); err != nil {
			return err
		}
		if err := g.loadLog(c.Groups[id]); err != nil {
			return err
		}
	}
	return nil
}

// checkFormat reads the format of the store, which gives the cluster's level.
func (d *DB) checkFormat(v []byte) error {
	if len(v) != 4 {
		return corrupt(d.opts.Dir, &CorruptError{Detail: fmt.Sprintf("store format has %d bytes", len(v))})
	}
	newest := formatOf(shardmap.NewestLevel)
	got := binary.BigEndian.Uint32(v)
	if got < storeFormat || got > newest {
		hint := ""
		if got < storeFormat {
			hint = "; to move to this version, export the data with kvctl from a cluster that runs the old version and import it into a new cluster"
		}
		return kverr.New(kverr.Format, "logstore: the log database in %s has format %d, but this version supports %d to %d: "+
			"run the version that wrote it%s", d.opts.Dir, got, storeFormat, newest, hint)
	}
	d.level.Store(int32(got-storeFormat) + shardmap.FirstLevel)
	return nil
}

func (d *DB) loadRecord(key, value []byte) error {
	if bytes.Equal(key, formatKey) {
		return nil
	}
	k, ofGroup := parseKey(key)
	if !ofGroup {
		return d.loadMember(key, value)
	}
	if err := d.Group(k.group).loadRecord(k.kind, key, value); err != nil {
		return d.damaged(k.group, key, err)
	}
	return nil
}

func (g *Group) loadRecord(k kind, key, value []byte) error {
	s := &g.state
	if k < kindBoundary || k > kindCommitted {
		return errFormat
	}
	body, err := unseal(key, value)
	if err != nil {
		return err
	}
	switch k {
	case kindBoundary:
		err = readNumbers(body, &s.boundary, &s.boundaryTerm, &s.replica)
		s.floor = s.boundary // what was found when it opened is durable by then
	case kindTerm:
		err = readNumbers(body, &s.term)
	case kindVote:
		s.vote, err = decodeVote(body)
	case kindIngest:
		err = readNumbers(body, &s.ingest.Index, &s.ingest.Term)
	case kindCommitted:
		err = readNumbers(body, &s.commitIndex)
	}
	return err
}

// checkRecords finds records that cannot stand beside each other.
func (g *Group) checkRecords() error {
	s, detail := &g.state, ""
	switch {
	case s.boundary != 0 && g.db.members.isRetired(Member{g.id, s.replica}):
		detail = fmt.Sprintf("replica %d was retired and its log is still there", s.replica)
	case s.ingest != (Marker{}) && s.ingest.Index <= s.boundary:
		detail = fmt.Sprintf("a snapshot up to %d is being ingested into a log that begins after %d", s.ingest.Index, s.boundary)
	case s.ingest != (Marker{}) && s.boundary == 0:
		detail = "a snapshot is being ingested into a log without a boundary"
	}
	if detail != "" {
		return corrupt(g.db.opts.Dir, &CorruptError{Group: g.id, Detail: detail})
	}
	return nil
}

// loadLog finds the end of a log. The span is zero if no entry is stored.
func (g *Group) loadLog(span segments.Span) error {
	s := &g.state
	s.last, s.lastTerm = s.boundary, s.boundaryTerm
	if span.Entries > 0 {
		if s.boundary == 0 || span.First != s.boundary && span.First != s.boundary+1 || span.Entries != span.Last-span.First+1 {
			return corrupt(g.db.opts.Dir, &CorruptError{Group: g.id, Detail: fmt.Sprintf(
				"its log has %d entries from %d to %d, and its boundary is %d", span.Entries, span.First, span.Last, s.boundary)})
		}
		s.boundaryStored = span.First == s.boundary
		s.last = span.Last
		last, err := g.db.readEntry(g.id, span.Last)
		if errors.Is(err, errFormat) || errors.Is(err, errTruncated) {
			return g.db.damaged(g.id, entryKey(g.id, span.Last), err)
		}
		if err != nil && !IsDamagedEntry(err) {
			return fmt.Errorf("logstore: group %d: read last entry: %w", g.id, err)
		}
		s.lastTerm = last.Term
	}
	g.sizes.restore(s.boundary, s.last, int64(span.Bytes))
	return nil
}

func (d *DB) unknownKey(key []byte) error {
	return kverr.New(kverr.Format, "logstore: %s holds the key %x, which this version does not support: "+
		"run the version that wrote it", d.opts.Dir, key)
}

// damaged is the error for a stored value that cannot be read.
func (d *DB) damaged(group uint64, key []byte, cause error) error {
	if errors.Is(cause, errFormat) {
		return kverr.New(kverr.Format, "logstore: %s: the record %x of group %d has a kind or format that this version does not support: "+
			"run the version that wrote it", d.opts.Dir, key, group)
	}
	return corrupt(d.opts.Dir, &CorruptError{Group: group, Detail: fmt.Sprintf("record %x: %v", key, cause)})
}
