package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/checker/revisions"
	"github.com/ringfort/ringfort/tests/fault"
	"github.com/ringfort/ringfort/tests/workload/etcdload"
)

// paused stops a node as SIGSTOP would; see nodetest.Server.Pause.
const paused fault.Kind = "pause"

// etcdFaults are what plans of the kind etcd draw from. The feature of random plans meets all others.
var etcdFaults = []fault.Kind{
	fault.Crash, fault.Crash, fault.CrashAll, fault.Stop, paused, paused, fault.Isolate, fault.Isolate, fault.OneWay,
	fault.Messages, fault.Transfer, fault.Lag, fault.ClockJump,
}

// etcdSettleTime is how long after the faults leases may take to expire, and watches to catch up.
const etcdSettleTime = 20 * time.Second

// newEtcdPlan draws a plan that has little but namespaces. With more nodes than replicas, these move, and
// some ports are on nodes without one. Half of the splits give a namespace to the new shard.
func newEtcdPlan(seed uint64) Plan {
	rng := rand.New(rand.NewPCG(seed, 0xe7cd))
	p := Plan{
		Seed: seed, Nodes: []int{3, 4, 4}[rng.IntN(3)], Shards: 1, Clients: 1, Sluggish: -1, Length: 12 * time.Second,
		NoMirrors: true, NoProbes: true, SplitPause: time.Second, ApplyDelay: 10 * time.Millisecond, LeaderLeases: rng.IntN(4) == 0,
		Storage:    storagePlan{TinyLogs: rng.IntN(2) == 0},
		Namespaces: []string{database.DefaultNamespace, fmt.Sprint("tenant-", seed)},
	}
	for _, name := range p.Namespaces {
		p.Cuts = append(p.Cuts, max(1, (shardmap.SlotOf(database.NamespaceKey(name))+shardmap.Slot(rng.IntN(2)))%shardmap.Slots))
	}
	rng.Shuffle(len(p.Cuts), func(i, j int) { p.Cuts[i], p.Cuts[j] = p.Cuts[j], p.Cuts[i] })
	for range 2 {
		p.addSequence(rng, func() fault.Step { return drawStepOf(rng, etcdFaults[rng.IntN(len(etcdFaults))], p.Nodes) })
	}
	if rng.IntN(5) == 0 { // a leader that goes on answering reads, watches and renewals
		p.Sluggish = rng.IntN(p.Nodes)
		p.endWith(fault.Step{Kind: []fault.Kind{fault.Depose, fault.Deafen}[rng.IntN(2)], Nodes: []int{p.Sluggish}, For: 3 * time.Second})
	}
	fault.Sort(p.Steps)
	return p
}

func addEtcd(p *Plan, _ *rand.Rand) { p.Namespaces = []string{database.DefaultNamespace} }

func etcdAddress(listen string) string {
	host, _, _ := net.SplitHostPort(listen) // nodetest has made it
	return net.JoinHostPort(host, "2379")
}

// etcdLoads are the clients of the plan's namespaces.
type etcdLoads struct {
	s         *scenario
	loads     []*etcdload.Load
	recreated *etcdload.Recreated // nil unless the plan has Recreations
}

// start precedes the faults.
func (e *etcdLoads) start() error {
	p := &e.s.plan
	tokens, err := e.createNamespaces()
	if err != nil {
		return err
	}
	var addresses []string
	for _, srv := range e.s.cluster.Servers {
		addresses = append(addresses, etcdAddress(srv.Address()))
	}
	for i, name := range p.Namespaces {
		o := etcdload.Options{
			Addresses: addresses, Dial: e.s.cluster.Dial, Token: tokens[name], Seed: p.Seed ^ uint64(i+1)<<40,
			Now: e.s.work.Now, StepTime: max(p.ApplyDelay, time.Millisecond),
		}
		if i == len(p.Namespaces)-1 && !p.Storage.SlowSnapshots { // those would take too long with so many keys
			o.LargeDeletions = p.largeDeletion()
		}
		load, err := etcdload.Start(o)
		if err != nil {
			return err
		}
		e.loads = append(e.loads, load)
	}
	if p.Recreations {
		o := etcdload.Options{Addresses: addresses, Dial: e.s.cluster.Dial, Token: tokens[recreatedNamespace], Seed: p.Seed, Now: e.s.work.Now}
		e.recreated, err = etcdload.StartRecreated(o, (&recreator{s: e.s}).operator())
	}
	return err
}

// largeDeletion returns the time of a fault that leaves time to write the keys.
func (p *Plan) largeDeletion() []time.Duration {
	earliest := max(p.Upgrade, time.Duration(p.Seed%4)*time.Second) + 2*time.Second
	i := slices.IndexFunc(p.Steps, func(s fault.Step) bool { return s.At >= earliest })
	if i < 0 {
		return []time.Duration{earliest}
	}
	return []time.Duration{p.Steps[i].At}
}

// createNamespaces gives each namespace but the default one a user, and returns their tokens.
func (e *etcdLoads) createNamespaces() (tokens map[string]string, _ error) {
	c := e.s.cluster
	conn := c.Conn(0)
	defer conn.Close()
	tokens = make(map[string]string)
	table := new(adminv1.AccessTable)
	names := slices.Clone(e.s.plan.Namespaces)
	if e.s.plan.Recreations {
		names = append(names, recreatedNamespace)
	}
	for i, name := range names {
		if name == database.DefaultNamespace && len(names) == 1 { // its first write creates it
			continue
		}
		if _, err := adminv1.NewNamespacesClient(conn).CreateNamespace(e.s.t.Context(), &adminv1.CreateNamespaceRequest{Name: name}); err != nil {
			return nil, fmt.Errorf("create namespace %s: %w", name, err)
		}
		if name == database.DefaultNamespace {
			continue
		}
		token, sum := nodetest.NewToken(name, byte(i))
		tokens[name] = token
		table.Users = append(table.Users, &adminv1.AccessUser{Name: name, Namespace: name, Tokens: []*adminv1.AccessToken{{Sha256: sum}}})
	}
	if len(tokens) > 0 {
		c.Access = table
		c.StoreAccess()
	}
	return tokens, nil
}

func (e *etcdLoads) stop() {
	for _, load := range e.loads {
		load.Stop()
	}
	if e.recreated != nil {
		e.recreated.Stop()
	}
}

// settle follows the faults.
func (e *etcdLoads) settle() error {
	ctx, cancel := context.WithTimeout(context.Background(), etcdSettleTime)
	defer cancel()
	for i, load := range e.loads {
		if err := load.Settle(ctx); err != nil {
			return fmt.Errorf("namespace %s, %v after the faults: %w", e.s.plan.Namespaces[i], etcdSettleTime, err)
		}
	}
	if e.recreated != nil {
		return e.recreated.Settle(ctx)
	}
	return nil
}

// finish closes the clients, and checks their histories if these are complete. The log of a failed
// scenario gets the histories.
func (e *etcdLoads) finish(well bool, r *Report) (err error) {
	if e.recreated != nil {
		counts, wrong := e.recreated.Close()
		addCounts(r.Etcd, counts)
		if wrong != nil {
			err = fmt.Errorf("namespace %s: %w", recreatedNamespace, wrong)
		}
	}
	for i, load := range e.loads {
		wrong := load.Close()
		h := load.History()
		if e.s.plan.driftingRates() {
			h.RateError = fault.MaxRatePPM / 1e6
		}
		if well {
			counts, violations := revisions.Check(h)
			addCounts(r.Etcd, counts)
			wrong = errors.Join(wrong, violations)
		}
		if wrong != nil || !well {
			for _, line := range h.Lines() {
				e.s.logger.Info(line, "history", e.s.plan.Namespaces[i])
			}
		}
		if wrong != nil {
			err = errors.Join(err, fmt.Errorf("namespace %s: %w", e.s.plan.Namespaces[i], wrong))
		}
	}
	return err
}
