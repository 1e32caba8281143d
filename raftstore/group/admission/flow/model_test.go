package flow

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ringfort/ringfort/shardmap"
)

const (
	mib      = 1 << 20
	memTable = 64 * mib
	tick     = 200 * time.Millisecond
)

// modelNode is an LSM tree. Full memtables are flushed one at a time and become sublevels, and a
// compaction removes up to six of them at once, in a time that is drawn around its capacity.
type modelNode struct {
	id                  shardmap.NodeID
	capacity, flushRate float64 // bytes of entries per second
	down                bool

	budget    *Budget
	rate      float64
	sample    Storage
	unflushed float64
	flushed   float64 // of the oldest full memtable
	inputs    int     // of the running compaction
	work      float64 // that it has left

	mostSublevels, mostMemTables int
}

// table is the size of a flushed memtable, which compresses well.
const table = memTable / 2

func (n *modelNode) step(now time.Duration, rng *rand.Rand) {
	s := &n.sample
	if n.unflushed >= memTable {
		if n.flushed += n.flushRate * tick.Seconds(); n.flushed >= memTable {
			n.unflushed, n.flushed = n.unflushed-memTable, 0
			s.Sublevels, s.Flushed = s.Sublevels+1, s.Flushed+table
		}
	}
	if n.inputs == 0 && s.Sublevels >= 4 {
		n.inputs = min(s.Sublevels, 2+rng.IntN(5))
		n.work = float64(n.inputs) * memTable * (0.85 + 0.3*rng.Float64())
	}
	if n.work -= n.capacity * tick.Seconds(); n.work <= 0 {
		s.Sublevels, n.inputs = s.Sublevels-n.inputs, 0
	}
	memTables := int(n.unflushed/memTable) + 1
	s.At, s.Level0, s.MemTables = now, uint64(s.Sublevels)*table, uint64(memTables)*memTable
	n.rate = n.budget.Observe(*s)
	n.mostSublevels, n.mostMemTables = max(n.mostSublevels, s.Sublevels), max(n.mostMemTables, memTables)
}

// modelReplica counts its log in bytes, so an index is a size too.
type modelReplica struct {
	node           *modelNode
	intake         Intake
	applied        uint64
	rate, reported float64
}

func (r *modelReplica) apply(bytes uint64) {
	r.applied += bytes
	r.node.sample.Applied += bytes
	r.node.unflushed += float64(bytes)
}

// modelShard is led by its first replica.
type modelShard struct {
	replicas []*modelReplica
	demand   float64
	selector Selector
	pacer    Pacer
	delayed  bool
	minutes  []float64 // the rate in each
}

func (s *modelShard) lag(i int) uint64 { return s.replicas[0].applied - s.replicas[i].applied }

// model is a cluster that is wired as a store is.
type model struct {
	rng    *rand.Rand
	now    time.Duration
	nodes  []*modelNode
	shards []*modelShard
}

// newModel has nodes of the given capacities. Each shard has replicas on the first three from its own.
func newModel(seed uint64, shards int, demand float64, capacities ...float64) *model {
	m := &model{rng: rand.New(rand.NewPCG(seed, 0))}
	for i, c := range capacities {
		m.nodes = append(m.nodes, &modelNode{id: shardmap.NodeID(fmt.Sprint("n", i)), capacity: c, flushRate: 20 * c, budget: NewBudget(memTable)})
	}
	for i := range shards {
		s := &modelShard{demand: demand}
		for j := range 3 {
			s.replicas = append(s.replicas, &modelReplica{node: m.nodes[(i+j)%len(m.nodes)]})
		}
		m.shards = append(m.shards, s)
	}
	return m
}

func (m *model) run(minutes int) {
	for range minutes {
		for _, s := range m.shards {
			s.minutes = append(s.minutes, 0)
		}
		for range time.Minute / tick {
			m.now += tick
			for _, n := range m.nodes {
				n.step(m.now, m.rng)
				m.distribute(n)
			}
			for _, s := range m.shards {
				m.choose(s)
				m.write(s)
			}
		}
	}
}

func (m *model) distribute(n *modelNode) {
	var here []*modelReplica
	var total, highest float64
	for _, s := range m.shards {
		for _, r := range s.replicas {
			if r.node == n && !n.down {
				r.rate = r.intake.Observe(Progress{At: m.now, Bytes: r.applied, Applied: r.applied, Committed: s.replicas[0].applied})
				here, total, highest = append(here, r), total+r.rate, max(highest, r.rate)
			}
		}
	}
	for _, r := range here {
		r.reported = r.intake.Budget(Share(n.rate, total, highest), memTable/8)
	}
}

func (m *model) choose(s *modelShard) {
	var followers []Follower
	for i, r := range s.replicas[1:] {
		if other := s.replicas[2-i]; !r.node.down {
			followers = append(followers, Follower{Limit{r.reported, r.node.id}, !other.node.down})
		}
	}
	leader := s.replicas[0]
	s.pacer.Set(m.now, s.selector.Select(Load{m.now, leader.rate, s.delayed}, Limit{leader.reported, leader.node.id}, followers))
}

// write proposes what the pacer allows in a tick. A follower that is behind takes the log a little
// faster than clients could write it.
func (m *model) write(s *modelShard) {
	const parts = 4
	s.delayed = false
	for i := range time.Duration(parts) {
		now, offered := m.now+i*tick/parts, int(s.demand*tick.Seconds()/parts)
		for left := offered; left > 0; {
			if s.pacer.Delay(now, 0) > 0 {
				s.delayed = true
				break
			}
			entry := s.pacer.EntryBytes(left)
			s.pacer.Charge(entry, false)
			s.replicas[0].apply(uint64(entry))
			s.minutes[len(s.minutes)-1] += float64(entry) / 60
			left -= entry
		}
		for j, r := range s.replicas {
			if bytes := min(s.lag(j), uint64(offered)*21/20); bytes > 0 && !r.node.down && r.intake.Takes(now, int(bytes)) {
				r.apply(bytes)
			}
		}
	}
}

// rates returns the total of all shards in each minute from the given one.
func (m *model) rates(from int) []float64 {
	total := make([]float64, len(m.shards[0].minutes)-from)
	for _, s := range m.shards {
		for i := range total {
			total[i] += s.minutes[from+i]
		}
	}
	return total
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }
