package sim

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	leasedKeys     = 16
	leasedEvery    = 4 * time.Millisecond
	passesPerWrite = 3
)

// leasedReads keeps writing some keys, and reads them from every replica that believes it leads. No
// read may be older than what any replica has shown of its key before. That is checked on the spot,
// because a history of so many reads would cost more than the scenario.
type leasedReads struct {
	s       *scenario
	pending sync.WaitGroup

	mu      sync.Mutex
	shown   [leasedKeys]uint64 // the highest version
	served  int                // under a lease
	deposed int                // of those, by a leader whose successor was elected
	stale   error              // the first stale read
}

func (l *leasedReads) run(quit <-chan struct{}) {
	defer l.pending.Wait()
	for pass := 0; l.s.plan.LeaderLeases; pass++ {
		select {
		case <-quit:
			return
		case <-time.After(leasedEvery):
		}
		var groups []*group.Group
		for _, srv := range l.s.cluster.Servers {
			if n := srv.Running(); n != nil {
				groups = append(groups, n.Store().Groups()...)
			}
		}
		for i := range leasedKeys {
			l.visit(groups, i, pass%(leasedKeys*passesPerWrite) == i*passesPerWrite)
		}
	}
}

// visit reads one key from all its replicas, and perhaps writes it.
func (l *leasedReads) visit(groups []*group.Group, i int, write bool) {
	key := fmt.Append(nil, "leased", i)
	slot := shardmap.SlotOf(key)
	var leaders []*group.Group
	for _, g := range groups {
		if !g.Record().Arc.Contains(slot) {
			continue
		}
		l.read(g, i, key, replica.Any, false)
		if g.Leads() {
			leaders = append(leaders, g)
		}
	}
	for _, g := range leaders {
		deposed := slices.ContainsFunc(leaders, func(o *group.Group) bool {
			return o != g && o.Shard() == g.Shard() && o.Status().Term > g.Status().Term
		})
		l.read(g, i, key, replica.Linearizable, deposed)
		if write {
			g.Propose(&replica.Write{
				Ops: []state.Op{{Kind: state.OpPut, Key: key}}, Deadline: time.Now().Add(time.Second),
				Done: func([]state.Result, uint64, error) {}, // the next pass finds it
			})
		}
	}
}

func (l *leasedReads) read(g *group.Group, i int, key []byte, level replica.ReadLevel, deposed bool) {
	l.mu.Lock()
	least := l.shown[i]
	l.mu.Unlock()
	r := &replica.Read{ReadSpec: replica.ReadSpec{Level: level}, Keys: [][]byte{key}, AllowLease: true, Deadline: time.Now().Add(100 * time.Millisecond)}
	r.Done = func(v []replica.Value, _ uint64, err error) {
		defer l.pending.Done()
		if err != nil || v[0].WrongShard {
			return
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		l.shown[i] = max(l.shown[i], v[0].Version)
		if level == replica.Linearizable && v[0].Version < least && l.stale == nil {
			l.stale = fmt.Errorf("stale read at %v: replica %d of shard %d returned version %d of %s after version %d had been shown (leased: %t)",
				l.s.work.Now(), g.Replica(), g.Shard(), v[0].Version, key, least, r.Leased)
		}
		if r.Leased {
			if l.served++; deposed {
				l.deposed++
			}
		}
	}
	l.pending.Add(1)
	g.Get(r)
}

func (l *leasedReads) report(r *Report) { r.LeasedReads, r.DeposedLeasedReads = l.served, l.deposed }
