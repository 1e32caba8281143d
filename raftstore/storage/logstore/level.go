package logstore

import (
	"encoding/binary"

	"github.com/ringfort/ringfort/raftstore/storage/segments"
	"github.com/ringfort/ringfort/shardmap"
)

// formatOf is the format of a database in a cluster of some level.
func formatOf(level int) uint32 { return storeFormat + uint32(level-shardmap.FirstLevel) }

// Level is that of the cluster, as far as the database was told.
func (d *DB) Level() int { return int(d.level.Load()) }

// RaiseLevel notes durably that the cluster has a level, so that builds that do not know it
// refuse the database: what nodes write from now on may be new to them. It never goes down.
func (d *DB) RaiseLevel(level int) error {
	if level <= d.Level() {
		return nil
	}
	return d.do(&request{op: &levelOp{db: d, level: level}})
}

type levelOp struct {
	db    *DB
	level int
}

func (o *levelOp) stage(b *batch) error {
	if o.level <= o.db.Level() {
		o.level = o.db.Level()
		return nil
	}
	b.add(segments.Change{Kind: segments.SetRecord, Head: formatKey, Body: binary.BigEndian.AppendUint32(nil, formatOf(o.level))})
	b.sync = true
	return nil
}

func (o *levelOp) publish() { o.db.level.Store(int32(o.level)) }
