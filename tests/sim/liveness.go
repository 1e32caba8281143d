package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime/pprof"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/fault"
	"github.com/ringfort/ringfort/tests/history"
	"github.com/ringfort/ringfort/tests/respclient"
	"github.com/ringfort/ringfort/tests/workload"
)

const (
	// pressureTime is how long a pressure lasts at least. A starved request reaches its bound before that.
	pressureTime = requestBound + time.Second
	// shortTTL is that of the keys that must expire.
	shortTTL = 3 * time.Second
	// A client whose calls all have hastyDeadline must be served within hastyBound after the failover.
	hastyDeadline, hastyBound = 200 * time.Millisecond, 3 * time.Second
	hastySeed                 = 0xfa
)

// liveness is the phase of a scenario in which one node stays faulty, and the others must make
// progress without it (P11, docs/design/failures.md).
type liveness struct {
	*progressChecker
	s        *scenario
	plan     *livenessPlan
	rng      *rand.Rand
	kv       *client.Client // it has lived through the ordinary faults, and knows all nodes
	majority []*nodetest.Server
}

// runLiveness leaves the ends of the permanent faults pending, for the final safety checks.
func (s *scenario) runLiveness() error {
	l := &liveness{progressChecker: newProgressChecker(), s: s, plan: s.plan.Liveness, rng: rand.New(rand.NewPCG(s.plan.Seed, 0x11ff)), kv: s.loads.clients[0]}
	l.majority = slices.Delete(slices.Clone(s.cluster.Servers), l.plan.Faulty, l.plan.Faulty+1)
	s.waits = l.waits
	if err := l.healMajority(); err != nil {
		return err
	}
	hasty, err := s.open(hastySeed)
	if err != nil {
		return err
	}
	defer hasty.Close()
	_, _ = hasty.GetMany(l.ctx, l.keyPerShard("failover/"), client.ReadTimeout(hastyDeadline), client.Piecewise()) // it only has to connect
	if l.plan.Pressure == backlog {
		l.buildBacklog()
	}
	for _, step := range l.plan.Faults { // the end of an ordinary fault may have undone them
		if err := s.inject(step); err != nil {
			return err
		}
	}
	if l.plan.Swapped > 0 {
		l.swapAddresses()
	}
	if l.awaitFailover(hasty) {
		if faulty := s.cluster.Servers[l.plan.Faulty]; faulty.Fatal() != nil {
			faulty.Crash(0, l.rng) // its process has exited, but simulated gossip still lists it
		}
		l.demandProgress()
		if l.plan.Pressure == fullDisks {
			l.demandControl()
		}
	}
	if l.violation() != nil {
		l.logGoroutines()
	}
	for _, srv := range l.majority {
		srv.SlowLog(0)
		s.disks[srv.Index].slowTables(0)
		if err := srv.Fatal(); err != nil {
			return errors.Join(l.violation(), fmt.Errorf("%s of the majority has exited: %w", srv.Name, err))
		}
	}
	return l.violation()
}

// logGoroutines shows where a request hangs, since a seed does not reproduce the order of goroutines.
func (l *liveness) logGoroutines() {
	var stacks strings.Builder
	err := pprof.Lookup("goroutine").WriteTo(&stacks, 1)
	l.s.logger.Info("goroutines after the violation", "stacks", stacks.String(), "error", err)
}

func (l *liveness) healMajority() error {
	healed := l.majority
	if l.plan.Pressure == backlog {
		healed = l.s.cluster.Servers
	}
	if err := l.s.endFaults(forever, healed); err != nil {
		return err
	}
	for _, srv := range l.majority {
		l.s.fails[srv.Index].Hook(func(failpoint.Name) {}) // coordinators no longer stall
		srv.SlowLog(l.plan.SyncTime)
	}
	return nil
}

// swapAddresses lets the names of two nodes lead to each other for a while, as when pods restart.
func (l *liveness) swapAddresses() {
	network, a, b := l.s.cluster.Network, l.majority[0], l.majority[1]
	network.Redirect(a.Address(), b.Address())
	network.Redirect(b.Address(), a.Address())
	network.Reset(a.Index)
	network.Reset(b.Index)
	l.rest(l.plan.Swapped)
	network.Redirect(a.Address(), a.Address())
	network.Redirect(b.Address(), b.Address())
}

// awaitFailover writes to every shard while it waits, because an idle node does not notice that its
// disk has failed. These writes may fail. Then hasty, which has made no call since the faults, must find the leaders.
func (l *liveness) awaitFailover(hasty *client.Client) bool {
	keys := l.keyPerShard("failover/")
	defer l.start(len(keys), func(running context.Context, i int) { _, _ = l.kv.Put(running, keys[i], nil) })()
	if !l.rest(l.plan.failoverTime(len(l.majority))) {
		return false
	}
	if l.plan.Pressure == backlog { // a new leader may first have to apply it
		return true
	}
	for _, key := range keys {
		if !l.demand("a get with short deadlines", hastyBound, func(ctx context.Context) error { return getHastily(ctx, hasty, key) }) {
			return false
		}
	}
	return true
}

// getHastily repeats a get until it is answered within hastyDeadline.
func getHastily(ctx context.Context, kv *client.Client, key string) error {
	for {
		_, err := kv.Get(ctx, key, client.ReadTimeout(hastyDeadline))
		if err == nil || errors.Is(err, client.ErrNotFound) {
			return nil
		}
		if clock.Sleep(ctx, progressPoll) != nil {
			return err
		}
	}
}

func (l *liveness) demandProgress() {
	defer l.start(1, func(running context.Context, _ int) { l.useRegisters(running) })()
	defer l.start(len(l.majority), l.readThrough)()
	var demands, puts sync.WaitGroup
	expire := func(what, key string, put func(context.Context, string) error) {
		puts.Add(1)
		written := sync.OnceFunc(puts.Done)
		demands.Go(func() {
			defer written()
			l.demandExpiry(what, key, func(ctx context.Context, key string) error {
				defer written()
				return put(ctx, key)
			})
		})
	}
	expire("the expiry of a TTL", "expiring", l.putExpiring)
	expire("the expiry of an ephemeral key", "abandoned", l.putAbandoned)
	demands.Go(l.demandRepair)
	switch l.plan.Pressure {
	case fullDisks:
		puts.Wait() // a full disk would rightly refuse them
		l.fillAndDrain()
	case fencedWriters:
		l.fenceWriters()
	case deadOwner:
		l.checkDeadOwner()
	case busyKey:
		l.updateBusyKey()
		l.updateInBursts()
	case backlog, resharding:
		l.writeEverywhere()
	}
	demands.Wait()
	l.await("the release of locks", unlockTimeout, func(context.Context) error { return unfinishedTransactions(l.majority) })
}

// useRegisters continues the history that the safety checkers read. Now every call must be answered.
func (l *liveness) useRegisters(running context.Context) {
	w := l.s.work
	w.Clients, w.Cached = l.s.loads.clients[:2], l.s.loads.clients[2]
	w.Timeout, w.Think = requestBound, workload.Span{Most: 600 * time.Millisecond}
	w.Record = func(op history.Op) {
		w.history.Add(op)
		l.note("a "+string(op.Kind), op.Return-op.Call, l.unanswered(&op))
	}
	w.Work(w.World, running.Done())
	w.Record = w.history.Add
}

func (l *liveness) unanswered(op *history.Op) error {
	answered := op.Outcome == history.Done || op.Outcome == history.Refused
	// Full disks may refuse new data, but must say so in time.
	refusedPut := op.Kind == history.Put && op.Outcome == history.NotApplied && op.Return-op.Call < requestBound
	if answered || refusedPut && l.plan.Pressure == fullDisks {
		return nil
	}
	return errors.New(op.Error)
}

// readThrough is a Redis client of one node in the majority, which has to find every shard's leader.
func (l *liveness) readThrough(running context.Context, node int) {
	if l.awaitsSlowLeader(node) {
		return
	}
	conn := l.connect(node)
	defer conn.Close()
	keys := l.keyPerShard("read/")
	for i := 0; clock.Sleep(running, time.Second) == nil; i++ {
		l.send(conn, "GET", keys[i%len(keys)])
	}
}

// awaitsSlowLeader reports an exception to P11: a node of the majority has lost its link to the leader, and
// the only voter that reaches both cannot take over before it has applied its backlog.
func (l *liveness) awaitsSlowLeader(node int) bool {
	cut, leader := l.plan.Faults[0], l.s.cluster.Leader(shardmap.SystemShard+1)
	oneLink := cut.Kind == fault.OneWay && len(l.plan.Faults) == 1
	return l.plan.Pressure == backlog && oneLink && node != 0 && slices.Contains(cut.Nodes, l.majority[node].Index) &&
		leader != nil && leader.Index == l.plan.Faulty
}

func (l *liveness) connect(i int) *respclient.Client {
	return respclient.New(l.s.cluster.Dial, portAddress(l.majority[i%len(l.majority)].Address(), workload.Redis))
}

// send demands one command, and repeats it while it is refused. Only a push may end with OOM.
func (l *liveness) send(conn *respclient.Client, command ...string) (reply respclient.Reply, ok bool) {
	ok = l.demand(command[0], requestBound, func(ctx context.Context) (err error) {
		for {
			refusal := reply.Text
			reply, err = conn.Do(ctx, command...)
			if err != nil {
				return fmt.Errorf("%.40q through %s: %w (last refusal: %q)", command[1:], conn.Address(), err, refusal)
			}
			noSpace := reply.Code() == "OOM"
			if reply.Kind != respclient.Error || noSpace && command[0] == "RPUSH" {
				return nil
			}
			refused := noSpace || reply.Code() == "TRYAGAIN"
			if !refused || clock.Sleep(ctx, progressPoll) != nil {
				return errors.New(reply.Text)
			}
		}
	})
	return reply, ok
}

// writeEverywhere demands transactions and scans that need every shard.
func (l *liveness) writeEverywhere() {
	var puts []client.Op
	for _, key := range l.keyPerShard("everywhere/") {
		puts = append(puts, client.OpPut(key, make([]byte, kib)))
	}
	running, cancel := context.WithTimeout(l.ctx, pressureTime)
	defer cancel()
	l.repeat(running, "a transaction and a scan of all shards", time.Second, func(ctx context.Context) error {
		if _, err := l.kv.Txn().Then(puts...).Commit(ctx, client.CrossSlot()); err != nil {
			return err
		}
		_, err := l.kv.Count(ctx, client.Prefix("everywhere/"))
		return err
	})
}

// keyPerShard returns a key with the prefix for each data shard, in the order of their slots.
func (l *liveness) keyPerShard(prefix string) (keys []string) {
	known := l.s.newestMap()
	for slot := shardmap.Slot(0); slot < shardmap.Slots; {
		rec, ok := known.Lookup(slot)
		if !ok {
			l.s.t.Fatalf("the newest map has no shard for slot %d", slot)
		}
		keys, slot = append(keys, keyInArc(prefix, rec.Arc)), rec.Arc.To
	}
	return keys
}

// demandExpiry puts a key with shortTTL and waits for its removal. It watches the key, because a
// read would make the leader remove it.
func (l *liveness) demandExpiry(what, key string, put func(ctx context.Context, key string) error) {
	l.demand(what, shortTTL+expiryBound, func(ctx context.Context) error {
		written := false
		for changes, err := range l.kv.Watch(ctx, client.Key(key), client.FromNow(), client.WithProgress()) {
			if err == nil && !written {
				written, err = true, put(ctx, key)
			}
			if err != nil {
				return err
			}
			if slices.ContainsFunc(changes.Events, func(e client.Event) bool { return e.Type == client.EventExpire }) {
				return nil
			}
		}
		return fmt.Errorf("%s has not expired", key)
	})
}

func (l *liveness) putExpiring(ctx context.Context, key string) error {
	_, err := l.kv.Put(ctx, key, nil, client.WithTTL(shortTTL))
	return err
}

// putAbandoned puts an ephemeral key whose owner never renews it. Like any client without the Go
// library, it has to retry if its node forwards to one that has failed.
func (l *liveness) putAbandoned(ctx context.Context, key string) error {
	conn := l.s.cluster.Conn(l.majority[0].Index)
	defer conn.Close()
	request := &kvv1.PutRequest{
		Key: []byte(key), Expiry: kvv1.Expiry_EXPIRY_WITH_OWNER, TtlUs: uint64(shortTTL.Microseconds()), Owner: fmt.Appendf(nil, "%16.16s", key),
	}
	for {
		_, err := kvv1.NewKVClient(conn).Put(ctx, request)
		transient := status.Code(err) == codes.Unknown || status.Code(err) == codes.Unavailable
		if !transient || clock.Sleep(ctx, progressPoll) != nil {
			return err
		}
	}
}

// demandRepair wants the replicas of an unreachable node replaced, if there is a node to take them.
func (l *liveness) demandRepair() {
	unreachable := l.plan.cutsOff(len(l.majority)) || !l.s.cluster.Servers[l.plan.Faulty].Up()
	if !unreachable || len(l.majority) < factor {
		return
	}
	l.await("the repair", repairBound, func(context.Context) error { return l.s.misplaced(l.majority) })
}
