package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/fault"
	"github.com/ringfort/ringfort/tests/history"
	"github.com/ringfort/ringfort/tests/workload"
)

const (
	// loadsPerPlan is how many workloads of package workload a plan has, of all there
	// are: each scenario lasts seconds, and there are many.
	loadsPerPlan   = 3
	workersPerLoad = 2
)

// drawLoads draws the plan's workloads, from a source of its own, so that the rest of
// a seed's plan stays what it was.
func drawLoads(seed uint64) []string {
	rng := rand.New(rand.NewPCG(seed, 0x10ad))
	names := slices.DeleteFunc(workload.Names(), workload.IsCross) // see crossEvery
	rng.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	return names[:loadsPerPlan]
}

// loads are the workloads that tests of real processes have too.
type loads struct {
	all     []*load
	clients []*client.Client
	holders []workload.Holder // their clients are among the above
}

type load struct {
	name     string
	world    *workload.World
	workload workload.Workload
	history  history.Recorder
}

func (s *scenario) startLoads(running *sync.WaitGroup, quit <-chan struct{}) error {
	for i, more := range [][]client.Option{nil, nil, {client.WithCache(cacheBytes)}} {
		if s.plan.SlowCalls {
			more = append(more, s.slowCalls())
		}
		c, err := s.open(uint64(0xa0+i), more...)
		if err != nil {
			return err
		}
		s.loads.clients = append(s.loads.clients, c)
	}
	if s.plan.Holder {
		if err := s.openHolders(1); err != nil {
			return err
		}
	}
	for i, name := range s.plan.Loads {
		workers := workersPerLoad
		if workload.IsCross(name) {
			workers = workersPerCrossLoad
		}
		if name == workload.Cache || name == workload.ReadThrough {
			workers = followerReaders
			if err := s.openHolders(workload.CacheHolders); err != nil {
				return err
			}
		}
		w, err := s.newWorkload(name, workers)
		if err != nil {
			return err
		}
		l := &load{name: name, workload: w}
		l.world = &workload.World{
			Clients: s.loads.clients[:2], Cached: s.loads.clients[2], Holders: s.loads.holders, Record: l.history.Add,
			Now: s.work.Now, ShardOf: s.work.ShardOf, Seed: s.plan.Seed ^ uint64(i+1)<<32, Timeout: callTimeout, Think: think,
		}
		s.loads.all = append(s.loads.all, l)
		running.Go(func() { l.workload.Work(l.world, quit) })
	}
	return nil
}

// slotOf takes each slot for a shard of its own.
func slotOf(key string) shardmap.ShardID { return shardmap.ShardID(shardmap.SlotOf([]byte(key))) }

// finish has the workloads read what checkers want to see in the end, if the cluster is
// well, lets the checkers speak, and closes the clients.
func (l *loads) finish(well bool, p *Plan, quiet time.Duration, report *Report) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if !well {
		cancel()
	}
	var errs []error
	for _, one := range l.all {
		if err := one.workload.Settle(ctx, one.world); err != nil && well {
			errs = append(errs, fmt.Errorf("%s: %w", one.name, err))
		}
	}
	run := workload.Run{Honest: p.honestClocks(), Settled: true, Quiet: quiet}
	if p.Ports {
		run.Ports = workload.Ports()
	}
	if p.driftingRates() {
		run.RateErrorPPM = fault.MaxRatePPM
	}
	if well && len(l.all) > 0 {
		var err error
		if run.Final, err = workload.Final(ctx, l.all[0].world); err != nil {
			errs = append(errs, fmt.Errorf("a scan of everything: %w", err))
			well = false
		}
	}
	for _, c := range l.clients {
		errs = append(errs, c.Close())
	}
	if !well {
		return errors.Join(errs...) // what is there in the end is not known
	}
	for _, one := range l.all {
		ops := one.history.Ops()
		report.Traffic[one.name] += len(ops)
		report.SpanningWrites += workload.SpanningWrites(ops, slotOf, p.Length)
		if one.name == workload.Queues {
			report.Queues = workload.QueueActivityOf(ops, quiet)
		}
		if one.name == workload.Directories {
			report.Ranges = workload.RangeActivityOf(ops, p.Length)
		}
		if counter, is := one.workload.(interface{ Counts() map[string]int }); is {
			maps.Copy(report.Traffic, counter.Counts())
		}
		if trimmer, is := one.workload.(*workload.Trimmer); is {
			report.Traffic[one.name] = trimmer.Trimmed()
		}
		if one.name == workload.Cache {
			report.Cache = workload.CacheActivityOf(ops, l.holders)
		}
		for _, port := range run.Ports {
			report.Ports[portLoad{port, one.name}] = workload.PortActivityOf(port, ops, quiet)
		}
		for _, j := range workload.CheckersOf(one.workload, one.name, run) {
			errs = append(errs, j.Check(ops).Err())
		}
	}
	return errors.Join(errs...)
}
