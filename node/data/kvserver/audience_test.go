package kvserver

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// listener is a stream whose frames are collected in the background.
type listener struct {
	*conn
	received chan *kvv1.ServerFrame
}

func (e *env) listenWith(hello *kvv1.ClientHello) listener {
	l := listener{e.dial(), make(chan *kvv1.ServerFrame, 16)}
	hello.Format = Format
	l.send(&kvv1.ClientFrame{Hello: hello})
	l.first = l.recv()
	go func() {
		for f, err := l.rpc.Recv(); err == nil; f, err = l.rpc.Recv() {
			l.received <- f
		}
	}()
	return l
}

// news summarizes what has arrived since the last call, apart from answers.
func (l listener) news() (text string) {
	for synctest.Wait(); len(l.received) > 0; {
		f := <-l.received
		if f.Map != nil {
			text += fmt.Sprint("map ", f.Map.Epoch, ";")
		}
		if f.LayoutEpoch != 0 {
			text += fmt.Sprint("layout ", f.LayoutEpoch, ";")
		}
		for _, h := range f.Leaders {
			text += fmt.Sprint("leader of ", h.Shard, ";")
		}
	}
	return text
}

func TestMapsAreSentOnDemand(t *testing.T) {
	inBubble(t, nil, func(e *env) {
		released, current := e.listenWith(&kvv1.ClientHello{}), e.listenWith(&kvv1.ClientHello{RoutesOnDemand: true})
		if current.first.Map.GetEpoch() != 1 || current.first.LayoutEpoch != 1 {
			t.Errorf("a client without a map got %v", current.first)
		}
		want := func(what, ofReleased, ofCurrent string) {
			t.Helper()
			if a, b := released.news(), current.news(); a != ofReleased || b != ofCurrent {
				t.Errorf("after %s, the released client got %q and the current one %q", what, a, b)
			}
		}
		moved := upper
		moved.MemberEpoch++
		e.server.PushMap(testMap(t, 2, lower, moved))
		want("a move", "map 2;", "")
		if f := e.listenWith(&kvv1.ClientHello{RoutesOnDemand: true, MapEpoch: 1}).first; f.Map != nil || f.LayoutEpoch != 1 {
			t.Errorf("a client that has missed only a move got %v", f)
		}
		current.send(&kvv1.ClientFrame{WantMapAfter: 2})
		want("a request for a map that does not exist", "", "")
		current.send(&kvv1.ClientFrame{WantMapAfter: 1})
		want("a request", "", "map 2;")
		current.send(&kvv1.ClientFrame{WantMapAfter: 1})
		want("a repeated request", "", "")

		merged := lower
		merged.Arc.To, merged.ArcEpoch = shardmap.Slots, lower.ArcEpoch+1
		e.server.PushMap(testMap(t, 3, merged))
		want("a merge", "map 3;", "layout 3;")
		if f := e.listenWith(&kvv1.ClientHello{RoutesOnDemand: true, MapEpoch: 2}).first; f.Map.GetEpoch() != 3 {
			t.Errorf("a client that has missed a merge got %v", f)
		}
	})
}

func TestWhatChangesTheLayout(t *testing.T) {
	build := func(change func(*shardmap.MapSpec)) *shardmap.Map {
		spec := shardmap.MapSpec{Epoch: 1, ClusterID: cluster, ReplicationFactor: 3, Records: []shardmap.Record{lower, upper}}
		spec.Nodes = append(spec.Nodes, testMap(t, 1).Nodes()...)
		change(&spec)
		m, err := shardmap.NewMap(spec)
		if err != nil {
			t.Fatal(err)
		}
		return m
	}
	for name, change := range map[string]func(*shardmap.MapSpec){
		"a new node":        func(s *shardmap.MapSpec) { s.Nodes = append(s.Nodes, shardmap.Node{ID: nodeID(4)}) },
		"a new address":     func(s *shardmap.MapSpec) { s.Nodes[1].Address = "elsewhere:1" },
		"a cluster version": func(s *shardmap.MapSpec) { s.Level = shardmap.NewestLevel },
		"a recreated shard": func(s *shardmap.MapSpec) { s.Records[1].Shard = 9 },
	} {
		if sameLayout(build(func(*shardmap.MapSpec) {}), build(change)) {
			t.Errorf("%s would not be announced", name)
		}
	}
}

func TestALeaderChangeWakesOnlyTheStreamsThatUseTheShard(t *testing.T) {
	for _, others := range []int{2, 50} {
		inBubble(t, nil, func(e *env) {
			streams := []listener{e.listenWith(&kvv1.ClientHello{})}
			for range 2 + others {
				streams = append(streams, e.listenWith(&kvv1.ClientHello{RoutesOnDemand: true}))
			}
			streams[1].ops(get(1, "foo"))
			streams[2].send(&kvv1.ClientFrame{FollowShard: 3})
			for _, l := range streams[3:] {
				l.send(&kvv1.ClientFrame{Operations: []*kvv1.Operation{get(1, "bar")}, FollowShard: 99})
			}
			for _, l := range streams {
				l.news()
			}
			e.server.PushLeader(shardmap.LeaderHint{Shard: 3, Term: 9, Node: nodeID(2)})
			for i, l := range streams {
				if got := l.news(); (got == "leader of 3;") != (i < 3) {
					t.Errorf("stream %d of %d got %q", i, len(streams), got)
				}
				l.cancel()
			}
			synctest.Wait()
			if a := e.server.audience; len(a.all)+len(a.onDemand)+len(a.followers) != 0 {
				t.Errorf("the audience outlives its streams: %v %v %v", a.all, a.onDemand, a.followers)
			}
		})
	}
}

type countingShards struct {
	Shards
	lookups *atomic.Int64
}

func (c countingShards) Group(id shardmap.ShardID) (Group, bool) {
	c.lookups.Add(1)
	return c.Shards.Group(id)
}

func TestAHelloVisitsOnlyLocalShards(t *testing.T) {
	for _, remote := range []int{4, 1024} {
		var lookups atomic.Int64
		inBubble(t, func(o *Options) { o.Shards = countingShards{o.Shards, &lookups} }, func(e *env) {
			records, width := []shardmap.Record{lower}, upper.Arc.Len()/remote
			for i := range remote {
				from, shard := upper.Arc.From+shardmap.Slot(i*width), shardmap.ShardID(10+i)
				records = append(records, shardmap.Record{Shard: shard, Arc: shardmap.Arc{From: from, To: from + shardmap.Slot(width)},
					ArcEpoch: 1, MemberEpoch: 1, Replicas: replicas(shardmap.ReplicaID(100 + 3*i))[1:]})
				e.server.PushLeader(shardmap.LeaderHint{Shard: shard, Term: 1, Node: nodeID(2)})
			}
			e.server.PushMap(testMap(t, 2, records...))
			if hints := e.open().first.Leaders; len(hints) != 1 || lookups.Load() != 2 { // for the leader and the version
				t.Errorf("with %d remote shards, a hello took %d lookups and has %d hints", remote, lookups.Load(), len(hints))
			}
		})
	}
}
