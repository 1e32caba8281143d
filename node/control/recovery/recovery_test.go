package recovery

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

const wall = 1_800_000_000_000_000

func node(n int) shardmap.Node {
	return shardmap.Node{ID: shardmap.NodeID(fmt.Sprintf("%040x", n)), Name: fmt.Sprint("n", n)}
}

// record returns a shard with voters on nodes 0, 1 and 2.
func record(shard shardmap.ShardID, from, to shardmap.Slot, epoch uint64) shardmap.Record {
	rec := shardmap.Record{Shard: shard, Arc: shardmap.Arc{From: from, To: to}, ArcEpoch: epoch, MemberEpoch: 1}
	for n := range 3 {
		rec.Replicas = append(rec.Replicas, shardmap.Replica{ID: shardmap.ReplicaID(10*int(shard) + n), Node: node(n).ID, Role: shardmap.Voter})
	}
	return rec
}

var whole = record(2, 0, shardmap.Slots, 1)

// survey returns three nodes that store nothing, in a cluster at the given level.
func survey(t *testing.T, level int, records ...shardmap.Record) *Survey {
	t.Helper()
	m, err := shardmap.NewMap(shardmap.MapSpec{
		Epoch: wall, ClusterID: "c", ReplicationFactor: 3, Level: level, Restoring: "backup", Nodes: []shardmap.Node{node(0), node(1), node(2)},
		Records: append(slices.Clone(records), record(shardmap.SystemShard, shardmap.SystemArc.From, shardmap.SystemArc.To, 1)),
	})
	if err != nil {
		t.Fatal(err)
	}
	s := &Survey{Map: m}
	for _, n := range m.Nodes() {
		s.Survivors = append(s.Survivors, Inventory{Node: n, Map: m, WallMicros: wall})
	}
	return s
}

func (s *Survey) store(n int, rec shardmap.Record) *raftstore.StoredReplica {
	inv := &s.Survivors[n]
	inv.Replicas = append(inv.Replicas, raftstore.StoredReplica{ID: rec.Replicas[n].ID, Record: rec, Readable: true})
	return &inv.Replicas[len(inv.Replicas)-1]
}

// rebuild plans a system shard, and reads its seed as a node would.
func rebuild(t *testing.T, s *Survey) (SystemPlan, *peerv1.VersionedAccess) {
	t.Helper()
	p, err := PlanSystem(s, Request{})
	if err != nil {
		t.Fatal(err)
	}
	access := new(peerv1.VersionedAccess)
	m, err := registry.Build(registry.NoteAccess(func(fn func(key, value []byte, version uint64) error) (err error) {
		for key, value := range p.Seed.Data {
			err = errors.Join(err, fn([]byte(key), value, p.Seed.Version))
		}
		return err
	}, access))
	if err != nil || !reflect.DeepEqual(m, p.Map) {
		t.Fatalf("the seed does not contain the planned map: %v", err)
	}
	return p, access
}

func TestRC1_SurvivingReplicasAreDiscardedOnlyOnRequest(t *testing.T) {
	s := survey(t, shardmap.OldestLevel, whole)
	s.store(0, whole)
	if _, err := s.plan(whole, false); !errors.Is(err, kverr.Conflict) {
		t.Errorf("one replica survives: %v", err)
	}
	if out, err := s.plan(whole, true); err != nil || len(out.Warnings) != 1 || out.Node == node(0) {
		t.Errorf("discarding it: %+v, %v", out, err)
	}
	s.store(1, whole)
	if _, err := s.plan(whole, true); !errors.Is(err, kverr.Conflict) {
		t.Errorf("discarding a quorum: %v", err)
	}
}

// partlyDown is a cluster in which only node 0 responds.
type partlyDown struct {
	*Survey
	alive []shardmap.Node
}

func (c partlyDown) Alive() []shardmap.Node { return c.alive }

func (c partlyDown) Inventory(_ context.Context, id shardmap.NodeID) (Inventory, error) {
	if id != node(0).ID {
		return Inventory{}, errors.New("timeout")
	}
	return InventoryFromProto(c.Survivors[0].ToProto())
}

func TestRC1_EveryLiveNodeMustReport(t *testing.T) {
	c := partlyDown{survey(t, shardmap.OldestLevel, whole), []shardmap.Node{node(0)}}
	if s, err := TakeSurvey(t.Context(), c, nil); err != nil || len(s.Unreachable) != 2 {
		t.Errorf("two nodes are down: %+v, %v", s, err)
	}
	c.alive = append(c.alive, node(1))
	if _, err := TakeSurvey(t.Context(), c, c.Map); !errors.Is(err, kverr.Conflict) {
		t.Errorf("a live node does not respond: %v", err)
	}
}

func TestRC4_VersionsStartAboveAllThatSurvive(t *testing.T) {
	s := survey(t, shardmap.OldestLevel, whole)
	s.Survivors[0].WallMicros, s.Survivors[1].WallMicros = 1, 2*wall
	if v, _ := s.firstVersion(0); v != wall+1 {
		t.Errorf("with wrong clocks: %d", v)
	}
	s.store(0, whole).Version = wall + 500
	for atLeast, want := range map[uint64]uint64{0: wall + 501, wall + 900: wall + 901, 2 * wall: 0} {
		if v, err := s.firstVersion(atLeast); v != want || (err != nil) != (want == 0) {
			t.Errorf("at least %d: got %d, %v", atLeast, v, err)
		}
	}
}

func TestRC4_ALaterRebuildFencesOneThatNobodyHeardOf(t *testing.T) {
	s := survey(t, shardmap.OldestLevel, whole)
	const twoYears = 2 * 365 * 24 * 3600 * 1e6 // for which the lost shard may write without overtaking
	for generation := range 3 {
		var plans [2]SystemPlan
		for i := range plans {
			for n := range s.Survivors {
				s.Survivors[n].WallMicros += 1e6
			}
			plans[i], _ = rebuild(t, s)
		}
		first, second := plans[0], plans[1]
		if !second.Map.Fenced(first.Record) || second.Map.Epoch() <= first.Map.Epoch() || first.Map.Epoch() < s.Map.Epoch()+twoYears {
			t.Fatalf("generation %d: %+v follows %+v", generation, second.Record, first.Record)
		}
		s.Map = second.Map
	}
}

func TestRC5_AccessControlNeverFallsOpen(t *testing.T) {
	s := survey(t, shardmap.OldestLevel, whole)
	s.Survivors[0].Authenticates = true
	if _, access := rebuild(t, s); access.GetTable().GetMode() != adminv1.AccessMode_ACCESS_MODE_ENFORCE {
		t.Errorf("no table survives: %v", access)
	}
	s.Survivors[0].Access = &peerv1.VersionedAccess{Version: 1}
	s.Survivors[1].Access = &peerv1.VersionedAccess{Version: 2 * wall, Table: &adminv1.AccessTable{Mode: adminv1.AccessMode_ACCESS_MODE_ENFORCE}}
	s.Survivors[2].Access = &peerv1.VersionedAccess{}
	if _, access := rebuild(t, s); access.GetTable().GetMode() != adminv1.AccessMode_ACCESS_MODE_ENFORCE || access.GetVersion() <= 2*wall {
		t.Errorf("older tables are open: %v", access)
	}
}

// A survivor that was down when the first users were created holds an empty table.
func TestRC5_ARebuildThatLeavesTheClusterOpenSaysSo(t *testing.T) {
	s := survey(t, shardmap.OldestLevel, whole)
	s.Survivors[0].Authenticates, s.Survivors[0].Access = true, &peerv1.VersionedAccess{}
	if p, _ := rebuild(t, s); len(p.Warnings) != 1 {
		t.Errorf("warnings: %q", p.Warnings)
	}
}

func TestRC6_AMapOfLostSystemReplicasSupersedesNothing(t *testing.T) {
	mapOf := func(epoch, arcEpoch, memberEpoch uint64) *shardmap.Map {
		system := record(shardmap.SystemShard, shardmap.SystemArc.From, shardmap.SystemArc.To, arcEpoch)
		system.MemberEpoch = memberEpoch
		m, err := shardmap.NewMap(shardmap.MapSpec{
			Epoch: epoch, ClusterID: "c", ReplicationFactor: 3, Nodes: []shardmap.Node{node(0), node(1), node(2)}, Records: []shardmap.Record{whole, system},
		})
		if err != nil {
			t.Fatal(err)
		}
		return m
	}
	recovered := mapOf(10, 1, Margin+1)
	for name, c := range map[string]struct {
		m    *shardmap.Map
		want bool
	}{
		"a later write":     {mapOf(11, 1, Margin+1), true},
		"an earlier write":  {mapOf(9, 1, Margin+1), false},
		"the lost replicas": {mapOf(11, 1, 1), false},
		"a later rebuild":   {mapOf(11, 2, 1), true},
	} {
		if got := Supersedes(c.m, recovered); got != c.want {
			t.Errorf("the map of %s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestRC6_ARecoveredShardHearsNewMembersButNoLostOnes(t *testing.T) {
	m := survey(t, shardmap.OldestLevel, whole).Map // from before the recovery
	alone := whole.Clone()
	alone.MemberEpoch, alone.Replicas = Margin+1, alone.Replicas[:1] // replica 20; 21 and 22 are lost
	joined := alone.Clone()
	joined.Replicas = append(joined.Replicas, shardmap.Replica{ID: 30, Node: node(1).ID, Role: shardmap.Voter})
	for _, c := range []struct {
		local  shardmap.Record
		sender shardmap.ReplicaID
		want   bool
	}{{whole, 7, true}, {alone, 22, false}, {joined, 22, false}, {joined, 30, true}, {joined, 31, true}} {
		if got := Accepts(m, c.local, c.sender); got != c.want {
			t.Errorf("replica %d to %v: got %v, want %v", c.sender, c.local.Replicas, got, c.want)
		}
	}
}

func TestASplitThatARecoveryAbandonedIsNotResolved(t *testing.T) {
	recovered := whole.Clone()
	recovered.MemberEpoch += 1000
	s := survey(t, shardmap.OldestLevel, recovered)
	parent, child := record(2, 0, 100, 2), record(3, 100, shardmap.Slots, 2)
	s.Survivors[0].Replicas = []raftstore.StoredReplica{
		{ID: 20, Record: parent, Lineage: state.Lineage{Child: child}, Readable: true},
		{ID: 30, Record: child, Readable: true},
	}
	if got := s.resolve(); !reflect.DeepEqual(got, []shardmap.Record{recovered}) {
		t.Errorf("got %v, want %v", got, recovered)
	}
}

// The map and the surviving replicas are from random points in a history of splits and merges.
func TestRebuiltMapIsCompleteAndKeepsEveryCurrentShard(t *testing.T) {
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 1))
		history := [][]shardmap.Record{{whole}}
		for id := shardmap.ShardID(3); id < 15; id++ {
			now := slices.Clone(history[len(history)-1])
			i := rng.IntN(len(now))
			if r := now[i]; i+1 < len(now) && rng.IntN(3) == 0 {
				now = slices.Replace(now, i, i+2, record(r.Shard, r.Arc.From, now[i+1].Arc.To, max(r.ArcEpoch, now[i+1].ArcEpoch)+1))
			} else if r.Arc.Len() > 1 {
				at := r.Arc.From + 1 + shardmap.Slot(rng.IntN(r.Arc.Len()-1))
				now = slices.Replace(now, i, i+1, record(r.Shard, r.Arc.From, at, r.ArcEpoch+1), record(id, at, r.Arc.To, r.ArcEpoch+1))
			}
			history = append(history, now)
		}
		past := func() []shardmap.Record { return history[rng.IntN(len(history))] }
		s := survey(t, shardmap.OldestLevel, past()...)
		for n, records := range [][]shardmap.Record{history[len(history)-1], past(), past()} {
			for _, rec := range records {
				if rng.IntN(2) == 0 {
					s.store(n, rec)
				}
			}
		}
		p, _ := rebuild(t, s)
		if !p.Map.Complete() {
			t.Fatalf("seed %d: some slots have no shard: %v", seed, p.Map.Records())
		}
		for _, r := range s.Survivors[0].Replicas {
			if got, _ := p.Map.Shard(r.Record.Shard); !reflect.DeepEqual(got, r.Record) {
				t.Fatalf("seed %d: %+v survives, and the map has %+v", seed, r.Record, got)
			}
		}
		s.Map = p.Map
		if again := s.resolve(); !reflect.DeepEqual(again, p.Map.Records()[:len(again)]) {
			t.Fatalf("seed %d: the same replicas change the rebuilt map from %v to %v", seed, p.Map.Records(), again)
		}
	}
}

func TestOnlyAShardThatHasLostItsSlotsIsDisplaced(t *testing.T) {
	const half, end = shardmap.Slots / 2, shardmap.Slots
	recovered := func(rec shardmap.Record) shardmap.Record {
		rec.MemberEpoch += Margin
		return rec
	}
	parent, child := record(2, 0, half, 2), record(3, half, end, 2)
	for name, c := range map[string]struct {
		mapped []shardmap.Record
		local  shardmap.Record // this node's replica of shard 2
		want   bool
	}{
		"in the map":                 {[]shardmap.Record{parent, child}, parent, false},
		"too new for the map":        {[]shardmap.Record{whole}, parent, false},
		"too new, without a parent":  {[]shardmap.Record{recovered(whole)}, shardmap.Record{}, false},
		"split after a recovery":     {[]shardmap.Record{recovered(whole)}, recovered(parent), false},
		"in a gap of the map":        {[]shardmap.Record{parent}, parent, false},
		"merged":                     {[]shardmap.Record{record(2, 0, end, 3)}, parent, true},
		"abandoned":                  {[]shardmap.Record{recovered(whole)}, parent, true},
		"abandoned, and split again": {[]shardmap.Record{recovered(parent), record(4, half, end, 2)}, shardmap.Record{}, true},
	} {
		m := survey(t, shardmap.NewestLevel, c.mapped...).Map
		if got := Displaced(m, child, func(shardmap.ShardID) shardmap.Record { return c.local }); got != c.want {
			t.Errorf("%s: displaced is %v, want %v", name, got, c.want)
		}
	}
}
