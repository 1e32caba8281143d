package raftstore

import (
	"time"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// sizeAge is how long the size of a replica is reused. An estimate may read from the disk.
const sizeAge = 30 * time.Second

// Sizes holds the estimated size on disk of each replica that has data. It is read-only.
type Sizes map[shardmap.ShardID]replicaSize

type replicaSize struct {
	bytes, arcEpoch uint64
	at              time.Time
}

// Of returns the size of a replica if it was measured for the slot range in rec.
func (s Sizes) Of(rec shardmap.Record) (bytes uint64, known bool) {
	size, known := s[rec.Shard]
	return size.bytes, known && size.arcEpoch == rec.ArcEpoch
}

// measureSizes estimates the sizes that are missing or outdated in last.
func (s *Store) measureSizes(last Sizes) Sizes {
	sizes := make(Sizes, len(last))
	for _, g := range s.Groups() {
		rec := g.Record()
		if _, known := last.Of(rec); known && time.Since(last[rec.Shard].at) < sizeAge {
			sizes[rec.Shard] = last[rec.Shard]
		} else if !g.Blank() {
			if bytes, err := s.state.EstimateDiskUsage(state.Span(rec.Arc)); err == nil {
				sizes[rec.Shard] = replicaSize{bytes, rec.ArcEpoch, time.Now()}
			}
		}
	}
	return sizes
}
