package main

import (
	"context"
	"fmt"
	"time"

	"github.com/ringfort/ringfort/internal/testing/faults"
	"github.com/ringfort/ringfort/tests/fault"
	"github.com/ringfort/ringfort/tests/peers/internal/proc"
)

// nodeFault is something that happens to the victim of a target.
type nodeFault struct {
	name, title string
	slow        bool // it lasts, and is judged by percentiles
	internal    bool // it needs kvnode --fault-injection, so etcd cannot have it
	// inject returns the function that ends the fault, even with an error.
	inject func(context.Context, target) (healing, error)
}

type healing = func(context.Context) error

func noHealing(context.Context) error { return nil }

var nodeFaults = []nodeFault{
	{name: "kill", title: "Killed", inject: killVictim},
	{name: "pause", title: "Paused", inject: pauseVictim},
	{name: "restart", title: "Restarted gracefully", inject: restartVictim},
	{name: "cut", title: "Cut off from its peers", inject: cutVictimOff, internal: true},
	{name: "slow-cpu", title: "Stopped for 160 ms of every 200", inject: stutterVictim, slow: true},
	{name: "slow-disk", title: "Syncs of 100 ms", inject: slowVictimsDisk, slow: true, internal: true},
}

func parseNodeFault(name string) (nodeFault, error) {
	for _, f := range nodeFaults {
		if f.name == name {
			return f, nil
		}
	}
	return nodeFault{}, fmt.Errorf("%q is not a fault", name)
}

func killVictim(ctx context.Context, t target) (healing, error) {
	return t.startVictim, t.endVictim(ctx, false)
}

func restartVictim(ctx context.Context, t target) (healing, error) {
	if err := t.endVictim(ctx, true); err != nil {
		return noHealing, err
	}
	return noHealing, t.startVictim(ctx)
}

func pauseVictim(_ context.Context, t target) (healing, error) {
	resume := func(context.Context) error { return proc.Resume(t.victimPID()) }
	return resume, proc.Pause(t.victimPID())
}

func stutterVictim(ctx context.Context, t target) (healing, error) {
	end := fault.Stutter(ctx,
		func() error { return proc.Pause(t.victimPID()) },
		func() error { return proc.Resume(t.victimPID()) })
	return func(context.Context) error { return end() }, nil
}

func cutVictimOff(ctx context.Context, t target) (healing, error) {
	r := t.(*ringfortTarget)
	return r.heal, r.inject(ctx, func(node int) faults.Set {
		links, cut := map[string]faults.Link{}, faults.Link{HoldOut: true, HoldIn: true}
		for i, peer := range r.nodes {
			if (i == r.victim) != (node == r.victim) {
				links[peer.Address], links[peer.GossipAddress()] = cut, cut
			}
		}
		return faults.Set{Links: links}
	})
}

func slowVictimsDisk(ctx context.Context, t target) (healing, error) {
	r := t.(*ringfortTarget)
	return r.heal, r.inject(ctx, func(node int) faults.Set {
		if node != r.victim {
			return faults.Set{}
		}
		return slowSyncs(100 * time.Millisecond)
	})
}

func slowSyncs(d time.Duration) faults.Set {
	return faults.Set{Disk: faults.Disk{SlowSyncMS: d.Milliseconds()}}
}

// inject replaces the internal faults of every node.
func (r *ringfort) inject(ctx context.Context, of func(node int) faults.Set) error {
	ctx, cancel := context.WithTimeout(ctx, stallTimeout)
	defer cancel()
	return each(ctx, len(r.nodes), func(ctx context.Context, i int) error {
		_, err := (&faults.Client{Admin: r.nodes[i].AdminAddress}).Put(ctx, of(i))
		return err
	})
}

func (r *ringfort) heal(ctx context.Context) error {
	return r.inject(ctx, func(int) faults.Set { return faults.Set{} })
}
