package client

import (
	"cmp"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// This file tells from shard versions whether gets show one moment. The client remembers those in its responses.
// Each was applied before any later call began, so a key that is no newer has had its value since then (RG9).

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

// askTogether prepares gets that should show one moment. They share their params.
func (c *Client) askTogether(calls []call) {
	calls[0].together = c.together.Add(1)
	for i := range calls {
		calls[i].floor = max(calls[i].floor, c.topology.lookup(shardmap.SlotOf(calls[i].key)).knownVersion())
	}
}

// isUnwrittenSince reports whether a key has had its state from a shard version until its linearizable get. An
// absent key may have been deleted by any later write, unless the node rules that out. A shard that is below the
// version has lost writes in a repair.
func (c *call) isUnwrittenSince(version uint64) bool {
	a := c.answer
	since := a.GetVersion()
	if !a.GetFound() {
		since = cmp.Or(a.GetAbsentSince(), a.GetShardVersion())
	}
	return since <= version && version <= a.GetShardVersion()
}

// showOneMoment reports whether the answered gets certainly show states that existed together.
func showOneMoment(calls []call) bool {
	answered, quiet := 0, true
	for i := range calls {
		if c := &calls[i]; c.answer != nil {
			answered++
			quiet = quiet && c.isUnwrittenSince(c.floor)
		}
	}
	if answered <= 1 || quiet {
		return true
	}
	_, _, ok := commonVersion(calls)
	return ok
}

// commonVersion returns the version at which one shard has had the states of all answered gets. None of the
// keys may have been locked, or the version could lack a transaction that is ordered before it (docs/design/snapshots.md).
func commonVersion(calls []call) (slots shardmap.Arc, version uint64, ok bool) {
	for i := range calls {
		c := &calls[i]
		switch {
		case c.answer == nil:
		case !c.answer.GetSettled(), c.try.relay, ok && c.arc(c.answer) != slots:
			return slots, 0, false
		case !ok || c.answer.GetShardVersion() < version:
			slots, version = c.arc(c.answer), c.answer.GetShardVersion()
			ok = true
		}
	}
	for i := range calls {
		ok = ok && (calls[i].answer == nil || calls[i].isUnwrittenSince(version))
	}
	return slots, version, ok
}
