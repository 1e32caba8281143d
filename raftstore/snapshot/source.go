package snapshot

import (
	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/bulk"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

// SourceOptions configure a Source.
type SourceOptions struct {
	// DB is the state database. Required.
	DB *pebble.DB
	// Options are those DB was opened with. Required: tables must be written as
	// the database would write them.
	Options *pebble.Options
	// Limiter bounds what all snapshots together stream. Nil: no limit.
	Limiter *Limiter
	// Budget has the building of tables give way to clients, unless the rate is above
	// DefaultRate. Nil: it does not.
	Budget *bulk.Budget
	// FileBytes is about how much of keys and values goes into one table. Default
	// 32 MiB.
	FileBytes int
	// PieceBytes is the most that a sink gets at a time. Default 256 KiB, which it must not exceed.
	PieceBytes int
	// Failpoints let a test crash the node between steps. Nil in production.
	Failpoints *failpoint.Set
	// AfterRead, unless it is nil, lets a test charge the time of a disk for a piece. It may block.
	AfterRead func(bytes int)
}

// Source is what a node's snapshots are made of. Safe for concurrent use.
type Source struct {
	opts    SourceOptions
	tables  sstable.WriterOptions
	version uint32
}

const defaultFileBytes = 32 << 20

// bottom is the level that an ingest into an empty span puts files into.
const bottom = 6

// NewSource returns the source of a node's snapshots.
func NewSource(o SourceOptions) *Source {
	if o.FileBytes == 0 {
		o.FileBytes = defaultFileBytes
	}
	if o.PieceBytes == 0 {
		o.PieceBytes = maxPiece
	}
	full := o.Options.Clone() // without defaults an option may be nil that the database has
	full.EnsureDefaults()
	o.Options = full
	format := o.DB.TableFormat()
	return &Source{opts: o, tables: full.MakeWriterOptions(bottom, format), version: TableFormat(o.DB)}
}

// TableFormat is the version number of the table format that a database writes,
// and the newest one it can read. It is the number in the tables themselves.
func TableFormat(db *pebble.DB) uint32 {
	magic, version := db.TableFormat().AsTuple()
	_ = magic // all formats since Pebble's own have the same
	return version
}

// ShardSnapshot is the state of one shard at one position, ready to be streamed. It
// pins the tables that hold it until it is closed.
type ShardSnapshot struct {
	source   *Source
	pinned   *pebble.EventuallyFileOnlySnapshot
	record   shardmap.Record
	lineage  state.Lineage
	applied  state.AppliedState
	conf     raft.Configuration
	estimate uint64
	built    builtFiles
	route    Route // set by Views
}

// arcAttempts is how often Open follows an arc that changes while it looks.
const arcAttempts = 16

// Open returns a snapshot of the shard whose arc begins at from, at the position that
// it has applied now. The caller closes it.
func (s *Source) Open(group uint64, from shardmap.Slot) (*ShardSnapshot, error) {
	// The span must be named before there is a snapshot of it, and only the record in
	// the snapshot says whether it was the right one (SN2).
	for range arcAttempts {
		now, found, err := state.ReadRecord(statedb.Read(s.opts.DB), from)
		if err == nil && !found {
			err = kverr.New(kverr.Unavailable, "no shard begins at slot %d", from)
		}
		if err != nil {
			return nil, errOpen(group, err)
		}
		v, err := s.openArc(group, now.Arc)
		if err != nil {
			return nil, errOpen(group, err)
		}
		if v != nil {
			return v, nil
		}
	}
	return nil, errOpen(group, kverr.New(kverr.Unavailable, "the slot range keeps changing"))
}

// openArc is nil when the shard has another arc by now.
func (s *Source) openArc(group uint64, arc shardmap.Arc) (v *ShardSnapshot, err error) {
	start, end := state.Span(arc)
	s.opts.Failpoints.Hit(failpoint.SnapshotBegun)
	pinned := s.opts.DB.NewEventuallyFileOnlySnapshot([]pebble.KeyRange{{Start: start, End: end}})
	defer func() {
		if v == nil {
			_ = pinned.Close() // never fails: it only counts references
		}
	}()
	s.opts.Failpoints.Hit(failpoint.SnapshotOpened)
	record, lineage, found, err := state.ReadLineage(statedb.Read(pinned), arc.From)
	if err != nil || !found || record.Arc != arc {
		return nil, err
	}
	if uint64(record.Shard) != group {
		return nil, kverr.New(kverr.Conflict, "slot %d belongs to shard %d", arc.From, record.Shard)
	}
	applied, found, err := state.LoadApplied(statedb.Read(pinned), arc.From)
	if err == nil && !found {
		err = kverr.New(kverr.Internal, "the shard descriptor has no applied position")
	}
	if err != nil {
		return nil, err
	}
	conf, err := decodeConfiguration(applied.Configuration)
	if err != nil {
		return nil, err
	}
	estimate, err := s.opts.DB.EstimateDiskUsage(start, end)
	if err != nil {
		return nil, err
	}
	return &ShardSnapshot{source: s, pinned: pinned, record: record, lineage: lineage, applied: applied, conf: conf, estimate: estimate}, nil
}

func errOpen(group uint64, err error) error {
	e := kverr.New(kverr.KindOf(err), "shard %d: open a snapshot to send: %w", group, err)
	e.Shard = group
	return e
}

// decodeConfiguration is raft's, which panics at what is not a configuration.
func decodeConfiguration(b []byte) (c raft.Configuration, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = kverr.New(kverr.Internal, "malformed raft configuration: %v", r)
		}
	}()
	return raft.DecodeConfiguration(b), nil
}

// Applied is the position in the snapshot.
func (v *ShardSnapshot) Applied() state.AppliedState { return v.applied }

// Record is the shard's record in the snapshot.
func (v *ShardSnapshot) Record() shardmap.Record { return v.record }

// Arc is the shard's arc in the snapshot.
func (v *ShardSnapshot) Arc() shardmap.Arc { return v.record.Arc }

// NewIter reads what the snapshot has of the shard. The iterator is closed before the snapshot.
func (v *ShardSnapshot) NewIter() (*pebble.Iterator, error) {
	from, to := state.Span(v.record.Arc)
	return v.pinned.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
}

// EstimatedBytes is about how much Stream will send. What is still in memory is
// not counted.
func (v *ShardSnapshot) EstimatedBytes() uint64 { return v.estimate }

// TableFormat is the version of the format of the tables that Stream builds.
func (v *ShardSnapshot) TableFormat() uint32 { return v.source.version }

// Close releases what the snapshot pins. It may be called twice.
func (v *ShardSnapshot) Close() error {
	if v.pinned == nil {
		return nil
	}
	err := v.pinned.Close()
	v.pinned = nil
	return err
}

// DefaultRate is what a node sends of snapshots, in bytes per second: enough to
// fill a small shard's replica in seconds, and half of a gigabit line.
const DefaultRate = 64 << 20
