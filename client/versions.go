package client

import (
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// This file remembers the shard versions in the client's responses. Each was applied before any later call
// began, so a key that is no newer has had its value since then, and needs no check (RG9).

// noteVersions takes a successful answer. A node that relays it may not know the slots of its version.
func (t *topology) noteVersions(c *call, a *kvv1.Answer) {
	if !c.try.relay && !c.multiSlot {
		t.noteVersion(c.try.route, c.arc(a), a.GetShardVersion())
	}
	t.noteArcVersions(a.GetVersions())
}

func (t *topology) noteArcVersions(versions []*kvv1.ArcVersion) {
	for _, v := range versions {
		if from, to := v.GetArc().GetFrom(), v.GetArc().GetTo(); from < to && to <= shardmap.Slots {
			slots := shardmap.Arc{From: shardmap.Slot(from), To: shardmap.Slot(to)}
			t.noteVersion(t.lookup(slots.From), slots, v.GetVersion())
		}
	}
}

// noteVersion may lose a race to an older version, which is just as true.
func (t *topology) noteVersion(r *route, slots shardmap.Arc, version uint64) {
	if r != nil && r.record.Arc == slots && r.version.Load() < version {
		r.version.Store(version)
	}
}

// knownVersions returns a version for each shard that has told one.
func (t *topology) knownVersions() (known Token) {
	for _, span := range *t.slots.Load() {
		if version := span.route.knownVersion(); version != 0 {
			known.ranges = append(known.ranges, versionRange{span.arc.From, span.arc.To, version})
		}
	}
	return known
}

func (r *route) knownVersion() uint64 {
	if r == nil {
		return 0
	}
	return r.version.Load()
}

// isUnwrittenSince reports whether a key has had its state from a shard version until a linearizable read. An
// absent key may have been deleted by any later write. A shard below the version has lost writes in a repair.
func isUnwrittenSince(item Item, version uint64) bool {
	if item.Version == 0 {
		return version != 0 && item.Served.ShardVersion == version
	}
	return item.Version <= version && version <= item.Served.ShardVersion
}
