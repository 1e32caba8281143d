package controller

import (
	"strings"
	"testing"

	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/shardmap"
)

func TestTheBestReplicaIsChosen(t *testing.T) {
	at := func(term, index, epoch uint64, replica shardmap.ReplicaID) group.Position {
		return group.Position{Replica: replica, LastTerm: term, LastIndex: index, Record: shardmap.Record{Shard: 2, ArcEpoch: epoch}}
	}
	rec := shardmap.Record{Shard: 2, ArcEpoch: 1, MemberEpoch: 3}
	for i, node := range []shardmap.NodeID{"a", "b", "c", "d", "e"} {
		rec.Replicas = append(rec.Replicas, shardmap.Replica{ID: shardmap.ReplicaID(i + 1), Node: node, Role: shardmap.Voter})
	}
	rec.Replicas = append(rec.Replicas, shardmap.Replica{ID: 6, Node: "f", Role: shardmap.Learner})
	for name, tc := range map[string]struct {
		left             map[shardmap.NodeID]group.Position
		answered, silent []shardmap.NodeID
		led              bool
		best             shardmap.ReplicaID
		want             string
	}{
		"the longer log":          {left: map[shardmap.NodeID]group.Position{"a": at(4, 10, 1, 1), "b": at(4, 11, 1, 2)}, best: 2},
		"the later term":          {left: map[shardmap.NodeID]group.Position{"a": at(5, 10, 1, 1), "b": at(4, 99, 1, 2)}, best: 1},
		"of equals the lowest id": {left: map[shardmap.NodeID]group.Position{"d": at(4, 10, 1, 4), "b": at(4, 10, 1, 2)}, best: 2},
		"a majority answers":      {left: map[shardmap.NodeID]group.Position{"a": at(4, 1, 1, 1), "b": at(4, 1, 1, 2), "c": at(4, 1, 1, 3)}, want: "has not lost quorum"},
		"one hears a leader":      {left: map[shardmap.NodeID]group.Position{"a": at(4, 1, 1, 1)}, led: true, want: "has not lost quorum"},
		"gossip sees the others":  {left: map[shardmap.NodeID]group.Position{"a": at(4, 1, 1, 1)}, silent: []shardmap.NodeID{"b", "c"}, want: "did not report (node-b, node-c); if they are stopped, a retry will work within a minute"},
		"gossip sees one of them": {left: map[shardmap.NodeID]group.Position{"a": at(4, 1, 1, 1)}, silent: []shardmap.NodeID{"b"}, want: "may have more surviving replicas"},
		"a learner is ahead":      {left: map[shardmap.NodeID]group.Position{"a": at(4, 1, 1, 1), "f": at(4, 9, 1, 6)}, best: 1},
		"only a learner is left":  {left: map[shardmap.NodeID]group.Position{"f": at(4, 9, 1, 6)}, want: "node-f, is a learner and may be incomplete: bring back node-a or"},
		"the voters have nothing": {left: map[shardmap.NodeID]group.Position{"f": at(4, 9, 1, 6)}, answered: []shardmap.NodeID{"a", "b", "c", "d", "e"}, best: 6},
		"another replica's node":  {left: map[shardmap.NodeID]group.Position{"a": at(4, 1, 1, 77)}, want: "no replica of shard 2 is left"},
		"nobody is left":          {want: "no replica of shard 2 is left"},
		"from before a split":     {left: map[shardmap.NodeID]group.Position{"a": at(4, 1, 0, 1)}, want: "before it was split"},
	} {
		s := &remains{record: rec, left: tc.left, led: tc.led, answered: make(map[shardmap.NodeID]bool), alive: make(map[shardmap.NodeID]bool)}
		s.nameOf = func(id shardmap.NodeID) string { return "node-" + string(id) }
		for _, id := range tc.answered {
			s.answered[id] = true
		}
		for _, id := range tc.silent {
			s.alive[id] = true
		}
		err := s.choose()
		switch {
		case tc.want == "" && (err != nil || s.best.ID != tc.best):
			t.Errorf("%s: replica %d, %v", name, s.best.ID, err)
		case tc.want != "" && (err == nil || !strings.Contains(err.Error(), tc.want)):
			t.Errorf("%s: %v", name, err)
		}
	}
}
