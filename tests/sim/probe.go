package sim

import (
	"errors"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/history"
	"github.com/ringfort/ringfort/tests/workload"
)

// probe talks to replicas directly, past the client library, which would soon
// know better. It reads from whichever node would answer, a deposed leader too,
// and sends every write twice under one request id, to two nodes and with a pause
// between: what a network that repeats messages may do at any time.
type probe struct {
	work       *registers
	cluster    *nodetest.Cluster
	id         int
	rng        *rand.Rand
	client     state.ClientID
	number     uint64
	writes     bool // or reads: a write to a deposed leader would keep it for seconds
	asked      *asked
	idLifetime time.Duration
}

// asked counts the reads that only a guard of the read path keeps from being
// stale. Without any of them a scenario proves nothing about that guard.
type asked struct {
	deposed atomic.Int64 // of a leader after a later one had acknowledged a write
	lagging atomic.Int64 // of a leader that had not applied what another replica had
}

func (s *scenario) newProbe(id int, writes bool) *probe {
	p := &probe{work: s.work, cluster: s.cluster, id: id, rng: rand.New(rand.NewPCG(s.plan.Seed, uint64(id))),
		writes: writes, asked: &s.asked, idLifetime: 5 * time.Minute}
	if slices.Contains(s.plan.Loads, workload.Clocks) { // a shard keeps all later results as long as the probe's
		p.idLifetime = 30 * time.Second
	}
	for i := range p.client {
		p.client[i] = byte(p.rng.Uint32())
	}
	return p
}

func (p *probe) run(stop <-chan struct{}) {
	for {
		select {
		case <-stop:
			return
		case <-time.After(between(p.rng, 2*time.Millisecond, 60*time.Millisecond)):
		}
		key := p.work.Keys.Pick(p.rng)
		if !p.writes {
			if g := p.group(key); g != nil {
				p.get(g, key)
			}
			continue
		}
		if p.put(key, p.work.Value()) == history.Unknown {
			p.work.Keys.Unknown(key)
		}
	}
}

// group is a replica of the key's shard on a random node, nil when it is down.
func (p *probe) group(key string) *group.Group {
	n := p.cluster.Servers[p.rng.IntN(len(p.cluster.Servers))].Running()
	if n == nil {
		return nil
	}
	for _, g := range n.Store().Groups() {
		if g.Record().Arc.Contains(shardmap.SlotOf([]byte(key))) {
			return g
		}
	}
	return nil
}

// replicas is all running replicas of a shard.
func replicas(c *nodetest.Cluster, shard shardmap.ShardID) (groups []*group.Group) {
	for _, srv := range c.Servers {
		if n := srv.Running(); n != nil {
			if g, here := n.Store().Group(shard); here && !commitsWithoutPower(c, g) {
				groups = append(groups, g)
			}
		}
	}
	return groups
}

// commitsWithoutPower reports whether a replica is the only voter of its shard, on a node whose
// power was cut. Such a replica keeps committing to its discarded disk. No client can hear its
// answers, and probes, which bypass the network, must not either.
func commitsWithoutPower(c *nodetest.Cluster, g *group.Group) bool {
	voters := slices.DeleteFunc(g.Record().Clone().Replicas, func(r shardmap.Replica) bool { return r.Role != shardmap.Voter })
	return len(voters) == 1 && voters[0].ID == g.Replica() && !slices.ContainsFunc(c.Servers, func(srv *nodetest.Server) bool {
		n := srv.Running()
		return n != nil && srv.Powered() && slices.Contains(n.Store().Groups(), g)
	})
}

// standing is how far a replica is, and the shard as a whole.
type standing struct {
	ready       bool
	version     uint64
	term        uint64
	ahead, last uint64 // the highest version applied, and term known, on any replica
}

func (p *probe) standing(g *group.Group) standing {
	own := g.Status()
	s := standing{ready: own.Ready, version: own.Version, term: own.Term}
	for _, other := range replicas(p.cluster, g.Shard()) {
		st := other.Status()
		s.ahead, s.last = max(s.ahead, st.Version), max(s.last, st.Term)
	}
	return s
}

// lagging: it leads, and has not applied what another replica has.
func (s standing) lagging() bool { return s.ready && s.term == s.last && s.version < s.ahead }

// get reads the key from one replica. If another one is ahead, that is recorded
// first: the read may be served late or not at all, but not from behind.
func (p *probe) get(g *group.Group, key string) {
	s := p.standing(g)
	for _, other := range replicas(p.cluster, g.Shard()) { // after the look at their versions
		if !other.Record().Arc.Contains(shardmap.SlotOf([]byte(key))) {
			return // they may be past a split, where the key's shard is another
		}
	}
	if s.version < s.ahead {
		if s.lagging() {
			p.asked.lagging.Add(1)
		}
		now := p.work.Now()
		p.work.Record(history.Op{Client: p.id, Kind: history.Seen, Shard: p.work.ShardOf(key), Key: key, View: s.ahead, Call: now, Return: now, Outcome: history.Done})
		time.Sleep(time.Nanosecond) // the read begins later, by the checker's clock too
	}
	op := history.Op{Client: p.id, Kind: history.Get, Shard: p.work.ShardOf(key), Key: key, Call: p.work.Now(), Outcome: history.NotApplied}
	done := make(chan struct{})
	g.Get(&replica.Read{Keys: [][]byte{[]byte(key)}, Deadline: time.Now().Add(time.Second), AllowLease: true,
		Done: func(v []replica.Value, view uint64, err error) {
			if err == nil && !v[0].WrongShard {
				op.Outcome, op.Value, op.Version, op.View = history.Done, string(v[0].Data), v[0].Version, view
			}
			close(done)
		}})
	<-done
	op.Return = p.work.Now()
	if op.Outcome == history.Done && !commitsWithoutPower(p.cluster, g) {
		p.work.Record(op)
	}
}

// put sends one write twice.
func (p *probe) put(key, value string) history.Outcome {
	p.number++
	op := history.Op{Client: p.id, Kind: history.Put, Shard: p.work.ShardOf(key), Key: key, Value: value, Call: p.work.Now()}
	first, version := p.propose(p.group(key), key, value)
	time.Sleep(between(p.rng, 0, 400*time.Millisecond))
	second, again := p.propose(p.group(key), key, value)
	op.Return = p.work.Now()
	op.Version = max(version, again) // they are equal unless one is 0
	switch {
	case first == history.Done || second == history.Done:
		op.Outcome = history.Done
	case first == history.Unknown || second == history.Unknown:
		op.Outcome = history.Unknown
	default:
		op.Outcome = history.NotApplied
	}
	p.work.Record(op)
	return op.Outcome
}

// putOnce sends one write once, to one replica.
func (p *probe) putOnce(g *group.Group, key, value string) history.Outcome {
	p.number++
	op := history.Op{Client: p.id, Kind: history.Put, Shard: p.work.ShardOf(key), Key: key, Value: value, Call: p.work.Now()}
	op.Outcome, op.Version = p.propose(g, key, value)
	op.Return = p.work.Now()
	p.work.Record(op)
	return op.Outcome
}

// propose sends a write under the probe's current number.
func (p *probe) propose(g *group.Group, key, value string) (history.Outcome, uint64) {
	if g == nil {
		return history.NotApplied, 0
	}
	outcome, version := history.Unknown, uint64(0)
	owner := state.Owner(p.rng.IntN(2)) // as during an upgrade, only some attempts have one
	done := make(chan struct{})
	g.Propose(&replica.Write{
		Ops: []state.Op{{Kind: state.OpPut, Key: []byte(key), Value: []byte(value), Request: state.RequestID{
			Client: p.client, Owner: owner, Number: p.number, LowestOpen: p.number,
			NotAfter: uint64(time.Now().Add(p.idLifetime).UnixMicro()),
		}}},
		Deadline: time.Now().Add(2 * time.Second),
		Done: func(r []state.Result, _ uint64, err error) {
			switch {
			case err == nil && r[0].Verdict == state.Applied:
				outcome, version = history.Done, r[0].Version
			case err == nil || !errors.Is(err, kverr.OutcomeUnknown):
				outcome = history.NotApplied
			}
			close(done)
		},
	})
	<-done
	if outcome == history.Done && commitsWithoutPower(p.cluster, g) {
		return history.Unknown, 0
	}
	return outcome, version
}
