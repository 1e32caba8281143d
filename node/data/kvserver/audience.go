package kvserver

import (
	"slices"
	"sync"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/prefixquota"
	"github.com/ringfort/ringfort/shardmap"
)

// This file decides which streams are told about a new shard map or leader (docs/design/control-plane.md).

// audience is the streams that have said hello, and what each wants to hear. Its lock is taken
// before that of an outbox.
type audience struct {
	mu        sync.Mutex
	newest    publishedMap
	degraded  bool
	all       streamSet // want every map and leader, which is the default of a hello
	onDemand  streamSet
	followers map[shardmap.ShardID]streamSet // subsets of onDemand
}

type streamSet map[*stream]struct{}

// publishedMap is a shard map with what all streams share of it. It is immutable.
type publishedMap struct {
	*shardmap.Map
	wire        *kvv1.ShardMap
	layoutEpoch uint64             // of the oldest map since which the layout is unchanged
	local       []shardmap.ShardID // that it places on this node
}

func newAudience() *audience {
	return &audience{all: make(streamSet), onDemand: make(streamSet), followers: make(map[shardmap.ShardID]streamSet)}
}

// sameLayout reports whether two maps agree in all that a redirect cannot tell a client, or tells
// only one slot at a time. Moves do not change the layout.
func sameLayout(a, b *shardmap.Map) bool {
	sameNode := func(a, b shardmap.Node) bool { return a.ID == b.ID && a.Address == b.Address }
	sameRange := func(a, b shardmap.Record) bool { return a.Shard == b.Shard && a.ArcEpoch == b.ArcEpoch }
	return a.Level() == b.Level() && slices.EqualFunc(a.Nodes(), b.Nodes(), sameNode) && slices.EqualFunc(a.Records(), b.Records(), sameRange)
}

// PushMap tells the streams about a map if it is newer than every earlier one. A stream that cannot
// take it yet gets the newest when it can. PushMap does not block and keeps m.
func (s *Server) PushMap(m *shardmap.Map) {
	if m.Epoch() <= s.audience.published().Epoch() {
		return
	}
	p := publishedMap{Map: m, wire: wire.MapToProto(m)} // outside the lock, since it may take a while
	delete(p.wire.Settings, prefixquota.Setting)        // it names the prefixes of other users
	for _, rec := range m.Records() {
		if _, here := rec.On(s.opts.Self); here {
			p.local = append(p.local, rec.Shard)
		}
	}
	s.audience.publish(p)
}

func (a *audience) published() publishedMap {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.newest
}

func (a *audience) publish(p publishedMap) {
	a.mu.Lock()
	defer a.mu.Unlock()
	before := a.newest
	if p.Epoch() <= before.Epoch() {
		return
	}
	if p.layoutEpoch = before.layoutEpoch; !sameLayout(before.Map, p.Map) {
		p.layoutEpoch = p.Epoch()
		for st := range a.onDemand {
			if before.Map == nil { // the hello had no map to give
				st.outbox.pushMap(p.wire)
			}
			st.outbox.pushLayout(p.layoutEpoch)
		}
	}
	for st := range a.all {
		st.outbox.pushMap(p.wire)
	}
	a.newest = p
}

// publishLeader sends a hint to the streams that want it. Each keeps the newest per shard until it can send it.
func (a *audience) publishLeader(h shardmap.LeaderHint) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, streams := range []streamSet{a.all, a.followers[h.Shard]} {
		for st := range streams {
			st.outbox.pushLeader(h)
		}
	}
}

// subscribe adds the stream to the audience, and queues what goes out with the hello: the map if the
// client needs it, and the leaders of this node's own shards. It returns the versions of those.
func (st *stream) subscribe(hello *kvv1.ClientHello) (versions []*kvv1.ArcVersion) {
	s := st.server
	if hello.RoutesOnDemand {
		st.follows = make(map[shardmap.ShardID]bool)
	}
	s.PushMap(s.opts.Shards.Map()) // the node may use a map before it pushes it
	for _, shard := range s.audience.join(st, hello).local {
		st.outbox.pushLeader(s.Leader(shard))
		if group, ok := s.opts.Shards.Group(shard); ok {
			v := group.AppliedVersion()
			versions = append(versions, &kvv1.ArcVersion{Arc: &kvv1.Arc{From: uint32(v.Arc.From), To: uint32(v.Arc.To)}, Version: v.Version})
		}
	}
	return versions
}

func (a *audience) join(st *stream, hello *kvv1.ClientHello) publishedMap {
	a.mu.Lock()
	defer a.mu.Unlock()
	streams, needed := a.all, a.newest.Epoch()
	if hello.RoutesOnDemand {
		streams, needed = a.onDemand, a.newest.layoutEpoch
		st.outbox.pushLayout(needed)
		st.outbox.pushHealth(a.healthLocked())
	}
	if streams[st] = struct{}{}; hello.MapEpoch < needed {
		st.outbox.pushMap(a.newest.wire)
	}
	return a.newest
}

// leave must not be called before the stream's reader has ended.
func (a *audience) leave(st *stream) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.all, st)
	delete(a.onDemand, st)
	for shard := range st.follows {
		a.unfollowLocked(st, shard)
	}
}

func (a *audience) unfollow(st *stream, shard shardmap.ShardID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.unfollowLocked(st, shard)
}

func (a *audience) unfollowLocked(st *stream, shard shardmap.ShardID) {
	delete(a.followers[shard], st)
	if len(a.followers[shard]) == 0 {
		delete(a.followers, shard)
	}
}

// serveRouteRequests serves what a frame asks about the map and the leaders.
func (st *stream) serveRouteRequests(frame *kvv1.ClientFrame) {
	s := st.server
	if frame.WantMapAfter != 0 {
		if newest := s.audience.published(); newest.Epoch() > frame.WantMapAfter {
			st.outbox.pushMap(newest.wire)
		}
	}
	if shard := shardmap.ShardID(frame.FollowShard); shard != 0 {
		if _, here := s.opts.Shards.Group(shard); here {
			st.follow(shard)
		}
	}
}

// follow makes the stream hear the current and all later leaders of a local shard.
func (st *stream) follow(shard shardmap.ShardID) {
	if st.follows == nil || st.follows[shard] {
		return
	}
	st.follows[shard] = true
	st.server.audience.follow(st, shard)
	st.outbox.pushLeader(st.server.Leader(shard))
}

func (a *audience) follow(st *stream, shard shardmap.ShardID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.followers[shard] == nil {
		a.followers[shard] = make(streamSet)
	}
	a.followers[shard][st] = struct{}{}
}
