package scrub

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/verify"
)

// The model's shards have 64 slots of 1 GiB, and each node has 16 of them, which is 1 TiB.
const (
	shardSlots    = 64
	shardsPerNode = 16
	defaultRate   = 16 << 20
)

// model is a Catalog and its Replicas. A round takes as long as its busiest node reads.
type model struct {
	rate   uint64
	shards []Candidate
	now    time.Time

	mu     sync.Mutex
	queued map[string]int // ranges of this round, by node
	ranges int
}

func newModel(nodes int, rate uint64) *model {
	m := &model{rate: rate, now: time.Unix(1e9, 0), queued: make(map[string]int)}
	rng := rand.New(rand.NewPCG(1, 2))
	for placed := 0; placed+3 <= nodes*shardsPerNode; placed += 3 {
		c := Candidate{Shard: verify.Shard{ID: uint64(len(m.shards)), Leader: "any", To: shardSlots}}
		for i := range 3 {
			c.Replicas = append(c.Replicas, verify.Replica{ID: uint64(i), NodeID: fmt.Sprint((placed + i) % nodes)})
		}
		m.shards = append(m.shards, c)
	}
	for range 10 * len(m.shards) { // exchange replicas, which keeps the nodes equally full
		a, b := m.shards[rng.IntN(len(m.shards))].Replicas, m.shards[rng.IntN(len(m.shards))].Replicas
		x, y := &a[rng.IntN(3)].NodeID, &b[rng.IntN(3)].NodeID
		if *x, *y = *y, *x; !distinct(a) || !distinct(b) {
			*x, *y = *y, *x
		}
	}
	return m
}

func distinct(r []verify.Replica) bool {
	return r[0].NodeID != r[1].NodeID && r[1].NodeID != r[2].NodeID && r[0].NodeID != r[2].NodeID
}

// Candidates leaves out verified shards, so that a sweep is exactly one pass.
func (m *model) Candidates(context.Context) (open []Candidate) {
	for _, c := range m.shards {
		if c.Last == nil {
			open = append(open, c)
		}
	}
	return open
}

func (m *model) Record(_ context.Context, results []*adminv1.Verification, passes []*adminv1.VerificationPass) error {
	for _, v := range results {
		m.shards[v.GetShard()].Last = v
	}
	for _, p := range passes {
		m.shards[p.GetShard()].Pass = p
	}
	busiest := 0
	for _, n := range m.queued {
		busiest = max(busiest, n)
	}
	clear(m.queued)
	m.now = m.now.Add(time.Duration(uint64(busiest)<<30/m.rate) * time.Second)
	return nil
}

func (m *model) NewID() [16]byte                                         { return [16]byte{} }
func (m *model) Propose(context.Context, uint64, string, [16]byte) error { return nil }

func (m *model) Watch(_ context.Context, _ verify.Shard, from uint32, r verify.Replica, _ [16]byte) (verify.Watch, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.queued[r.NodeID]++
	m.ranges++
	return oneSlot(from), nil
}

type oneSlot uint32

func (oneSlot) Taken() error { return nil }
func (s oneSlot) Hashed() (verify.Taken, error) {
	return verify.Taken{Bytes: 1 << 30, Next: uint32(s) + 1, End: shardSlots}, nil
}

func (m *model) scrubber(log *bytes.Buffer) Scrubber {
	return Scrubber{
		Catalog: m, Replicas: m.atRate, Interval: 24 * time.Hour, Rate: m.rate,
		Now: func() time.Time { return m.now }, Logger: slog.New(slog.NewTextHandler(log, nil)),
	}
}

func TestNodesWithATebibyteAreVerifiedDailyAtTheDefaultRate(t *testing.T) {
	for _, nodes := range []int{4, 5, 12} {
		var log bytes.Buffer
		m := newModel(nodes, defaultRate)
		start := m.now
		m.scrubber(&log).sweep(t.Context())
		m.scrubber(&log).warnIfTooSlow(m.shards)
		if took := m.now.Sub(start); took > 24*time.Hour || m.ranges != 3*shardSlots*len(m.shards) || log.Len() > 0 {
			t.Errorf("%d nodes read %d ranges of %d shards in %s, and logged %q", nodes, m.ranges, len(m.shards), took, &log)
		}
	}
}

func TestARateThatIsTooLowIsReported(t *testing.T) {
	var log bytes.Buffer
	m := newModel(3, defaultRate/2)
	m.scrubber(&log).sweep(t.Context())
	m.scrubber(&log).warnIfTooSlow(m.shards)
	if want := fmt.Sprint("needed_bytes_per_second=", 1<<40/86400); !strings.Contains(log.String(), want) {
		t.Errorf("the log lacks %s: %s", want, &log)
	}
}

func (m *model) atRate(rate uint64) verify.Replicas {
	m.rate = rate
	return m
}

func TestTheRateRisesWithTheData(t *testing.T) {
	var log bytes.Buffer
	m := newModel(3, defaultRate/4)
	for i := range m.shards {
		m.shards[i].DiskBytes = shardSlots << 30
	}
	s := m.scrubber(&log)
	for most, want := range map[uint64]uint64{0: defaultRate / 4, defaultRate: defaultRate, 1 << 30: 3 << 39 / 86400} {
		if s.MaxRate = most; s.rate(m.shards) != want || s.rate(m.shards[:1]) != s.Rate {
			t.Errorf("up to %d: a rate of %d for a TiB and %d for one shard, want %d and %d", most, s.rate(m.shards), s.rate(m.shards[:1]), want, s.Rate)
		}
	}
	s.MaxRate = 1 << 30
	if s.sweep(t.Context()); m.rate <= s.Rate || log.Len() > 0 {
		t.Errorf("the replicas were read at %d bytes per second, with the log %q", m.rate, &log)
	}
}
