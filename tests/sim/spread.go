package sim

import (
	"fmt"
	"runtime"
	"sync"
	"time"

	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	spreadKeys  = 4 // the odd ones have a TTL
	spreadEvery = 15 * time.Millisecond
	spreadTTL   = 40 * time.Millisecond
	// passesPerSpreadWrite leaves a key with a TTL due for a while before it is written again.
	passesPerSpreadWrite = 3 * spreadKeys
)

// usage makes the nodes of a plan with Spread use all of their CPU time. It is nil for other plans.
func (p *Plan) usage() func() (time.Duration, uint64) {
	if !p.Spread {
		return nil
	}
	began := time.Now()
	return func() (time.Duration, uint64) { return time.Since(began) * time.Duration(runtime.GOMAXPROCS(0)), 0 }
}

// spreadReads keeps writing some keys, and sends spread gets to all their followers, including those that
// clients would avoid. No answer may be older than what any replica has shown before, or have a key that
// was due by its leader's clock when the get began (R6).
type spreadReads struct {
	s       *scenario
	pending sync.WaitGroup

	mu      sync.Mutex
	shown   [spreadKeys]uint64 // the highest version
	served  int                // by followers
	withTTL int                // of those, with a key that had a TTL
	wrong   error              // the first wrong answer
}

func (r *spreadReads) run(quit <-chan struct{}) {
	defer r.pending.Wait()
	for pass := 0; r.s.plan.Spread; pass++ {
		select {
		case <-quit:
			return
		case <-time.After(spreadEvery):
		}
		var groups []*group.Group
		for _, srv := range r.s.cluster.Servers {
			if n := srv.Running(); n != nil {
				groups = append(groups, n.Store().Groups()...)
			}
		}
		for i := range spreadKeys {
			r.visit(groups, i, pass%passesPerSpreadWrite == i)
		}
	}
}

// visit reads one key from all its followers, and perhaps writes it.
func (r *spreadReads) visit(groups []*group.Group, i int, write bool) {
	key := fmt.Append(nil, "spread", i)
	var followers []*group.Group
	var leader *group.Group
	for _, g := range groups {
		switch {
		case g.Shard() == shardmap.SystemShard || !g.Record().Arc.Contains(shardmap.SlotOf(key)):
		case !g.Leads():
			followers = append(followers, g)
		case leader == nil || termOf(g) > termOf(leader):
			leader = g
		}
	}
	if leader != nil {
		r.get(leader, key, replica.ReadSpec{Level: replica.Any}, func(v replica.Value, _ *replica.Read) {
			r.shown[i] = max(r.shown[i], v.Version)
		})
	}
	for _, g := range followers {
		r.check(g, leader, i, key)
	}
	if write && leader != nil {
		op := state.Op{Kind: state.OpPut, Key: key}
		if i%2 == 1 {
			op.Expiry = state.ExpireAfter
			op.TTL = uint64(spreadTTL.Microseconds())
		}
		leader.Propose(&replica.Write{
			Ops: []state.Op{op}, Deadline: time.Now().Add(time.Second),
			Done: func([]state.Result, uint64, error) {}, // the next pass finds it
		})
	}
}

func termOf(g *group.Group) uint64 { return g.Role().Raft().CurrentTerm() }

// check sends one spread get to a follower. leader may be nil.
func (r *spreadReads) check(follower, leader *group.Group, i int, key []byte) {
	var term, clock uint64
	if leader != nil && leader.Shard() == follower.Shard() {
		term = termOf(leader)
		clock = leader.Role().ShardNow()
	}
	r.mu.Lock()
	least := r.shown[i]
	r.mu.Unlock()
	spec := replica.ReadSpec{Spread: true, MaxLag: 250 * time.Millisecond}
	r.get(follower, key, spec, func(v replica.Value, read *replica.Read) {
		r.shown[i] = max(r.shown[i], v.Version)
		if read.Served == replica.ByFollower {
			r.served++
		}
		if v.Expires != 0 {
			r.withTTL++
		}
		where := fmt.Sprintf("at %v, replica %d of shard %d", r.s.work.Now(), follower.Replica(), follower.Shard())
		expired := !v.Found && i%2 == 1
		switch {
		case r.wrong != nil:
		case v.Version < least && !expired:
			r.wrong = fmt.Errorf("%s returned version %d of %s after version %d had been shown", where, v.Version, key, least)
		case v.Expires != 0 && v.Expires <= clock && termOf(follower) == term:
			r.wrong = fmt.Errorf("%s returned %s, which had been due for %d µs", where, key, clock-v.Expires)
		}
	})
}

// get calls answered under the mutex if the replica serves the key.
func (r *spreadReads) get(g *group.Group, key []byte, spec replica.ReadSpec, answered func(replica.Value, *replica.Read)) {
	read := &replica.Read{ReadSpec: spec, Keys: [][]byte{key}, Deadline: time.Now().Add(time.Second)}
	read.Done = func(v []replica.Value, _ uint64, err error) {
		defer r.pending.Done()
		if err != nil || v[0].WrongShard {
			return
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		answered(v[0], read)
	}
	r.pending.Add(1)
	g.Get(read)
}

func (r *spreadReads) report(into *Report) {
	into.Spread = SpreadReport{Probed: r.served, ProbedWithTTL: r.withTTL}
	for _, srv := range r.s.cluster.Servers {
		if n := srv.Running(); n != nil {
			into.Spread.OfClients += int(n.Parts().KV.Counters().SpreadGets)
		}
	}
}

// SpreadReport counts the spread gets of a scenario.
type SpreadReport struct {
	OfClients             int // that clients sent, in the nodes' last lives
	Probed, ProbedWithTTL int // that followers served for spreadReads
}

func (r *SpreadReport) add(o SpreadReport) {
	r.OfClients += o.OfClients
	r.Probed += o.Probed
	r.ProbedWithTTL += o.ProbedWithTTL
}
