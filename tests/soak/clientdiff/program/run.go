package program

import (
	"bytes"
	"context"
	"fmt"
	"hash"
	"hash/fnv"
	"slices"
	"strconv"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/tests/soak/clientdiff/plan"
)

// giveUpAfter ends a call that has no deadline and never returns.
const giveUpAfter = 3 * time.Minute

// run is one execution of a plan.
type run struct {
	*plan.Plan
	world plan.World
	kv    *client.Client
	busy  []string

	steps    int    // items, operations and reads so far
	lastNode string // that has served one
	paused   bool

	attempt
}

// attempt is what the program has seen since it last started again.
type attempt struct {
	seen       hash.Hash64
	wrong      error
	oldest     int // the generation at the start of the call
	generation int // of the busy keys that it has read, or 0
}

// Run executes a plan with a new client.
func Run(p *plan.Plan, world plan.World) plan.Outcome {
	opts := []client.Option{client.WithDialer(world.Dial)}
	allowance := p.Allowance()
	if world.Strict {
		opts = append(opts, client.WithTimeout(client.DefaultTimeout/2))
		allowance /= 2
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	kv, err := client.Open(ctx, world.Endpoints, opts...)
	if err != nil {
		return plan.Outcome{Err: err}
	}
	defer kv.Close()
	first, err := kv.Get(ctx, plan.Key(0))
	if err != nil {
		return plan.Outcome{Err: err}
	}

	time.Sleep(time.Until(world.Start))
	defer time.AfterFunc(2*p.OwnTime()+giveUpAfter, cancel).Stop()
	if p.Slack > 0 {
		ctx, cancel = context.WithTimeout(ctx, p.OwnTime()+allowance)
		defer cancel()
	}
	r := &run{Plan: p, world: world, kv: kv, busy: p.BusyKeys(), lastNode: first.Served.Node}
	r.begin(world.Generation())
	err = r.call(ctx)
	return plan.Outcome{Err: err, Wrong: r.wrong, Result: fmt.Sprintf("%016x", r.seen.Sum64()), Took: time.Since(world.Start)}
}

func (r *run) call(ctx context.Context) error {
	switch r.Call {
	case plan.Points:
		return r.points(ctx)
	case plan.Count:
		r.strike()
		_, err := r.count(ctx)
		return err
	case plan.Update:
		return r.update(ctx)
	case plan.View:
		return r.view(ctx)
	}
	return r.listWithRestarts(ctx)
}

func (r *run) begin(oldest int) { r.attempt = attempt{seen: fnv.New64a(), oldest: oldest} }

// note adds to the result that all clients must agree on.
func (r *run) note(values ...any) { fmt.Fprintln(r.seen, values...) }

func (r *run) complain(format string, args ...any) {
	if r.wrong == nil {
		r.wrong = fmt.Errorf(format, args...)
	}
}

// step follows each item, operation or read, so the fault comes at the same place for every client.
func (r *run) step(served client.Served) {
	if served.Node != "" {
		r.lastNode = served.Node
	}
	if r.steps == r.FaultAt {
		r.strike()
	}
	r.steps++
}

func (r *run) strike() {
	if r.Fault != plan.NoFault {
		time.Sleep(r.Rest())
		r.world.Strike(r.lastNode)
	}
}

// checkItem compares an item with the key of the range that has this index.
func (r *run) checkItem(item client.Item, index int, oneMoment bool) {
	switch {
	case item.Key != plan.Key(index):
		r.complain("got the key %q instead of %q", item.Key, plan.Key(index))
	case r.KeysOnly:
		r.note(item.Key, len(item.Value))
	case slices.Contains(r.busy, item.Key):
		r.checkBusy(item, oneMoment)
	case !bytes.Equal(item.Value, r.Value(index)):
		r.complain("%s has a wrong value of %d bytes", item.Key, len(item.Value))
	case item.Expires.IsZero() == plan.HasTTL(index):
		r.complain("%s has the wrong expiration time %v", item.Key, item.Expires)
	default:
		r.note(item.Key, len(item.Value), item.Version > 0, item.Ephemeral, item.NotModified)
	}
}

// checkBusy relies on the writer, which gives all busy keys the same value in one transaction.
func (r *run) checkBusy(item client.Item, oneMoment bool) {
	generation, err := strconv.Atoi(string(item.Value))
	switch {
	case err != nil || generation < r.oldest || generation > r.world.Generation()+1:
		r.complain("%s is %.20q, but the call has seen only generations %d to %d", item.Key, item.Value, r.oldest, r.world.Generation()+1)
	case (oneMoment || r.world.OneMoment) && r.generation != 0 && generation != r.generation:
		r.complain("%s has generation %d, and another key had %d", item.Key, generation, r.generation)
	}
	r.generation = generation
	r.note(item.Key)
}
