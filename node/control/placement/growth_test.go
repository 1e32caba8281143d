package placement

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringfort/ringfort/shardmap"
)

// model is a cluster with uniform keys in which every decision takes effect at once. It takes the
// decisions in the same order as the controller.
type model struct {
	t        testing.TB
	random   *rand.Rand
	nodes    []Node
	zones    int
	records  []shardmap.Record // in slot order, the system shard last
	leaders  map[shardmap.ShardID]shardmap.NodeID
	lastID   int
	grouped  bool // it uses copysets
	copysets Copysets
	tally
}

// tally counts what a model has done. moved is in copies of the whole data.
type tally struct {
	splits, merges, transfers int
	moved                     float64
}

func newModel(t testing.TB, seed uint64, zones int) *model {
	m := &model{t: t, random: rand.New(rand.NewPCG(seed, 0)), zones: zones, leaders: make(map[shardmap.ShardID]shardmap.NodeID)}
	m.join(3)
	m.lastID = 100
	for _, arc := range append(shardmap.Arcs(6), shardmap.SystemArc) {
		m.lastID++
		rec := shardmap.Record{Shard: shardmap.ShardID(m.lastID), Arc: arc}
		if arc == shardmap.SystemArc {
			rec.Shard = shardmap.SystemShard
		}
		for _, n := range m.nodes {
			rec.Replicas = append(rec.Replicas, shardmap.Replica{ID: 1, Node: n.ID, Role: shardmap.Voter})
		}
		m.records = append(m.records, rec)
	}
	m.settle()
	return m
}

func (m *model) join(nodes int) {
	for range nodes {
		m.nodes = append(m.nodes, Node{ID: id(m.random.Int()), Zone: fmt.Sprint(len(m.nodes) % m.zones)})
	}
}

// resize adds nodes, or drains and removes the newest ones, and returns what the cluster then did.
func (m *model) resize(nodes int) tally {
	m.tally = tally{}
	m.join(nodes - len(m.nodes))
	if nodes < len(m.nodes) {
		for i := range m.nodes[nodes:] {
			m.nodes[nodes+i].Condition = Leaving
		}
		m.moveReplicas(false)
		m.nodes = m.nodes[:nodes]
	}
	m.settle()
	return m.tally
}

func (m *model) settle() {
	for range 20 {
		for m.split(SplitsForNodes(m.sized(), len(m.nodes))) {
		}
		for len(m.sized()) > MostPerNode*len(m.nodes) {
			if m.merge(); len(m.nodes) < 40 { // too slow for the largest clusters
				m.moveReplicas(true)
			}
		}
		m.moveReplicas(true)
		m.moveLeaders()
		if !m.split(SplitsForBalance(m.view(true), m.sized(), m.led())) {
			return
		}
	}
	m.t.Fatalf("%d nodes do not come to rest: %+v", len(m.nodes), m.tally)
}

func share(rec shardmap.Record) float64 {
	if rec.Shard == shardmap.SystemShard {
		return 0
	}
	return float64(rec.Arc.Len()) / shardmap.Slots
}

func (m *model) ids() (ids []shardmap.NodeID) {
	for _, n := range m.nodes {
		ids = append(ids, n.ID)
	}
	return ids
}

func (m *model) sized() (shards []Sized) {
	for _, rec := range m.records[:len(m.records)-1] {
		shards = append(shards, Sized{rec, share(rec)})
	}
	return shards
}

func (m *model) index(shard shardmap.ShardID) int {
	return slices.IndexFunc(m.records, func(r shardmap.Record) bool { return r.Shard == shard })
}

func (m *model) split(shards []Sized) bool {
	for _, s := range shards {
		i, child := m.index(s.Shard), s.Clone()
		m.lastID++
		child.Shard, child.Arc.From = shardmap.ShardID(m.lastID), s.Arc.From+shardmap.Slot(s.Arc.Len()/2)
		m.records[i].Arc.To = child.Arc.From
		m.records = slices.Insert(m.records, i+1, child)
		m.splits++
	}
	return len(shards) > 0
}

func (m *model) merge() {
	left, right, _ := NextMerge(m.sized(), func(_, _ Sized) bool { return true })
	for _, r := range right.Replicas {
		if _, shared := left.On(r.Node); !shared {
			m.moved += right.Share
		}
	}
	i := m.index(left.Shard)
	m.records[i].Arc.To = right.Arc.To
	m.records = slices.Delete(m.records, i+1, i+2)
	m.merges++
}

func (m *model) view(even bool) View {
	v := View{Factor: 3, Records: m.records, Nodes: m.nodes, Even: even, Weight: make(map[shardmap.ShardID]float64)}
	for _, rec := range m.records {
		v.Weight[rec.Shard] = share(rec)
	}
	if v.Copysets = m.copysets; m.grouped {
		m.copysets = Regroup(v)
		v.Copysets = m.copysets
	}
	return v
}

func (m *model) moveReplicas(even bool) {
	for range 20 {
		steps, _ := All(m.view(even))
		if len(steps) == 0 {
			return
		}
		for _, step := range steps {
			rec := m.records[m.index(step.Shard)]
			at := slices.IndexFunc(rec.Replicas, func(r shardmap.Replica) bool { return r.Node == step.From })
			rec.Replicas[at].Node = step.To
			m.moved += share(rec)
		}
	}
	m.t.Fatalf("the replicas on %d nodes do not come to rest", len(m.nodes))
}

// led elects a random leader for each shard that has none.
func (m *model) led() (shards []Led) {
	for _, rec := range m.records {
		if _, has := rec.On(m.leaders[rec.Shard]); !has {
			m.leaders[rec.Shard] = rec.Replicas[m.random.IntN(len(rec.Replicas))].Node
		}
		led := Led{rec.Shard, []shardmap.NodeID{m.leaders[rec.Shard]}, share(rec)}
		for _, r := range rec.Replicas {
			if r.Node != led.Nodes[0] {
				led.Nodes = append(led.Nodes, r.Node)
			}
		}
		shards = append(shards, led)
	}
	return shards
}

func (m *model) moveLeaders() {
	for _, h := range Leaders(m.ids(), m.led()) {
		m.leaders[h.Shard] = h.To
		m.transfers++
	}
}

// busiest returns the highest load of a node as a leader and as a replica, relative to the mean, and
// the number of nodes that lead no data.
func (m *model) busiest() (leader, replica float64, idle int) {
	leads, holds := make(map[shardmap.NodeID]float64), make(map[shardmap.NodeID]float64)
	for _, s := range m.sized() {
		relative := s.Share * float64(len(m.nodes))
		leads[m.leaders[s.Shard]] += relative
		leader = max(leader, leads[m.leaders[s.Shard]])
		for _, r := range s.Replicas {
			holds[r.Node] += relative / 3
			replica = max(replica, holds[r.Node])
		}
	}
	return leader, replica, len(m.nodes) - len(leads)
}

// check resizes the cluster and checks what must hold at every size.
func (m *model) check(nodes int) tally {
	m.t.Helper()
	before := len(m.nodes)
	did := m.resize(nodes)
	leader, replica, idle := m.busiest()
	shards := len(m.sized())
	m.t.Logf("%d to %d nodes: %d shards, busiest leader %.2f and replica %.2f, %.2f times the least data, %+v",
		before, nodes, shards, leader, replica, did.moved/leastMoved(before, nodes), did)
	if shards < FewestPerNode*nodes || shards > MostPerNode*nodes || leader > 1.25 || replica > 1.25 || idle > 0 {
		m.t.Errorf("from %d to %d nodes: %d shards, the busiest node leads %.2f and holds %.2f times the mean, and %d lead nothing",
			before, nodes, shards, leader, replica, idle)
	}
	if again := m.resize(nodes); again != (tally{}) {
		m.t.Errorf("%d nodes were at rest, and then: %+v", nodes, again)
	}
	return did
}

// leastMoved is the share of the nodes that join or leave, in copies of the data.
func leastMoved(before, after int) float64 {
	return 3 * (1 - float64(min(before, after))/float64(max(before, after)))
}

func TestPM8_GrowingAtOnceSpreadsTheLoad(t *testing.T) {
	for seed, nodes := range []int{4, 5, 7, 9, 11, 13, 22, 23, 31, 46, 48} {
		did := newModel(t, uint64(seed), 1).check(nodes)
		if least := leastMoved(3, nodes); did.merges > 0 || did.moved > 1.5*least {
			t.Errorf("from 3 to %d nodes: %+v, although moving %.2f copies is enough", nodes, did, least)
		}
	}
}

func TestPM8_GrowingAndShrinkingInSteps(t *testing.T) {
	for zones, sizes := range map[int][]int{
		1: {4, 5, 6, 7, 8, 10, 13, 14, 20, 28, 48, 47, 31, 25, 15, 9, 7, 5, 4, 3},
		3: {6, 9, 15, 21, 45, 30, 12, 6, 3},
	} {
		m := newModel(t, 1, zones)
		for _, nodes := range sizes {
			before := len(m.nodes)
			did := m.check(nodes)
			if nodes > before && did.merges > 0 || did.moved > 3*leastMoved(before, nodes) {
				t.Errorf("from %d to %d nodes: %+v", before, nodes, did)
			}
		}
	}
}

func TestPM9_ReplacingANodeMergesNothing(t *testing.T) {
	m := newModel(t, 1, 1)
	for nodes := 3; nodes <= 16; nodes++ {
		m.resize(nodes)
		m.resize(nodes + 1)
		if did := m.resize(nodes); did.merges > 0 {
			t.Errorf("a node joined %d others and left again: %+v", nodes, did)
		}
	}
}

// A restart changes leaders. Balancing them again may end in a slightly worse assignment, and so in a
// few more splits, but never in a merge.
func TestPM9_RestartsMergeNothing(t *testing.T) {
	for _, nodes := range []int{3, 4, 5, 9, 14, 23} {
		m := newModel(t, 1, 1)
		m.resize(nodes)
		for _, restarted := range slices.Concat(m.ids(), m.ids()) {
			maps.DeleteFunc(m.leaders, func(_ shardmap.ShardID, leader shardmap.NodeID) bool { return leader == restarted })
			if did := m.resize(nodes); did.merges > 0 || len(m.sized()) > MostPerNode*(nodes-1) {
				t.Fatalf("%d nodes have %d shards after %+v", nodes, len(m.sized()), did)
			}
		}
	}
}

func TestPM8_HundredsOfNodes(t *testing.T) {
	m := newModel(t, 1, 1)
	for _, nodes := range []int{100, 190, 300, 150, 48} {
		before := len(m.nodes)
		if did := m.check(nodes); did.moved > 2.5*leastMoved(before, nodes) {
			t.Errorf("from %d to %d nodes: %+v", before, nodes, did)
		}
	}
}

// BenchmarkPolicy takes every decision of one pass for 300 nodes and 1,200 shards with random leaders.
func BenchmarkPolicy(b *testing.B) {
	m := newModel(b, 1, 1)
	m.resize(300)
	for m.split(SplitsForNodes(m.sized(), 600)) {
	}
	clear(m.leaders)
	view, shards, nodes, led := m.view(true), m.sized(), m.ids(), m.led()
	for b.Loop() {
		SplitsForNodes(shards, 2*len(shards))
		Leaders(nodes, led)
		SplitsForBalance(view, shards, led)
		NextMerge(shards, func(_, _ Sized) bool { return true })
	}
}

// A pass can run while the splits of the previous one are unfinished, and must then choose the same shards.
func TestNoiseInTheSizesDoesNotChooseTheSplitsForNodes(t *testing.T) {
	for noisy := range 8 {
		shards := make([]Sized, 8)
		for i := range shards {
			shards[i].Arc = shardmap.Arc{From: shardmap.Slot(i * 2048), To: shardmap.Slot((i + 1) * 2048)}
			shards[i].Share = 1.0 / 8
		}
		shards[noisy].Share += 1e-5
		if chosen := SplitsForNodes(shards, 5); len(chosen) != 2 || chosen[0].Arc != shards[0].Arc || chosen[1].Arc != shards[1].Arc {
			t.Errorf("with a few more bytes in shard %d, it splits %v", noisy, chosen)
		}
	}
}
