package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/raftstore"
	historyfiles "github.com/ringfort/ringfort/raftstore/history"
	"github.com/ringfort/ringfort/tests/consumer"
	"github.com/ringfort/ringfort/tests/fault"
	"github.com/ringfort/ringfort/tests/history"
)

// retention says how much the history files keep in a plan whose change buffers are small. A plan
// without one has the usual buffers, and no consumers.
type retention string

const (
	retainAll     retention = "all"
	retainLittle  retention = "little"
	retainNothing retention = "nothing"
)

// withRetention leaves one plan in five as it is, so that long change buffers stay covered.
func withRetention(p Plan) Plan {
	short := []retention{retainLittle, retainNothing}[p.Seed/5%2]
	p.Retention = []retention{"", retainAll, retainAll, short, retainAll}[p.Seed%5]
	return p
}

func (r retention) tune(o *raftstore.Options) {
	if r == "" {
		return
	}
	limits := map[retention]historyfiles.Limits{
		retainAll:    {Keep: 24 * time.Hour, Bytes: diskSize / 4},
		retainLittle: {Keep: 24 * time.Hour, Bytes: 16 * kib},
	}[r]
	o.WatchBytesPerShard = 4 * kib
	o.HistoryLimits = func() historyfiles.Limits { return limits }
}

// mayCompact reports whether the plan gives a reason for changes to be missing on all replicas. One
// full disk is enough, because the other replicas may get those changes only as a snapshot.
func (p *Plan) mayCompact() bool {
	return p.Retention != retainAll || p.Purges || p.Upgrade > 0 || slices.ContainsFunc(p.Steps, fillsDisk)
}

func fillsDisk(s fault.Step) bool { return s.Kind == fault.DiskFull }

// consumers watch the keys of all workloads. One stays away for seconds at a time during the faults,
// and two replay everything after them.
type consumers struct {
	s      *scenario
	client *client.Client // nil in a plan without consumers
	first  client.Token

	absent    *consumer.Consumer
	all       []*consumer.Consumer
	compacted int
	failed    error
}

func (c *consumers) start() (err error) {
	if c.s.plan.Retention == "" {
		return nil
	}
	c.client, err = c.s.open(0xc5)
	if err != nil {
		return err
	}
	c.first, err = consumer.Now(context.Background(), c.client)
	c.absent = c.add(c.first)
	return err
}

func (c *consumers) add(from client.Token) *consumer.Consumer {
	added := consumer.From(from)
	c.all = append(c.all, added)
	return added
}

func (c *consumers) run(quit <-chan struct{}) {
	rng := rand.New(rand.NewPCG(c.s.plan.Seed, 0xc025))
	for c.client != nil && c.failed == nil {
		select {
		case <-quit:
			return
		case <-time.After(between(rng, 0, 4*time.Second)):
		}
		c.visit(between(rng, time.Millisecond, time.Second))
	}
}

// visit lets the absent consumer watch for a while. After a compaction, a new one takes its place.
func (c *consumers) visit(length time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), length)
	defer cancel()
	err := c.absent.Follow(ctx, c.client)
	deadline, _ := ctx.Deadline()
	if !time.Now().Before(deadline) {
		return
	}
	c.note("the consumer that stays away", err)
	if now, err := consumer.Now(ctx, c.client); err == nil { // otherwise the next visit tries again
		c.absent = c.add(now)
	}
}

// note records how a watch has ended.
func (c *consumers) note(who string, err error) {
	switch {
	case errors.Is(err, client.ErrCompacted) && c.s.plan.mayCompact():
		c.compacted++
	case err != nil:
		c.failed = errors.Join(c.failed, fmt.Errorf("%s, at %v: %w", who, c.s.work.Now(), err))
	}
}

// finish replays the history if the cluster is well. It checks each consumer against the acknowledged
// writes of the registers, and against what the other consumers have received.
func (c *consumers) finish(well bool, registers []history.Op, r *Report) error {
	if c.client == nil {
		return nil
	}
	if well {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		c.note("the consumer that returns", c.absent.CatchUp(ctx, c.client))
		c.note("the replay from leaders", c.add(c.first).CatchUp(ctx, c.client))
		c.note("the replay from followers", c.add(c.first).CatchUp(ctx, c.client, client.FromFollower()))
	}
	happened := acknowledgedChanges(registers)
	for _, one := range c.all {
		for key, changes := range one.Received {
			happened[key] = append(happened[key], changes...)
		}
	}
	for i, one := range c.all {
		c.note(fmt.Sprintf("consumer %d of %d", i+1, len(c.all)), one.Check(happened))
		r.Consumed += one.Received.Len()
	}
	r.Compacted = c.compacted
	return errors.Join(c.failed, c.client.Close())
}

func acknowledgedChanges(ops []history.Op) consumer.Log {
	changes := make(consumer.Log)
	for _, op := range ops {
		switch {
		case op.Outcome != history.Done || !op.Writes():
		case op.Kind == history.Put:
			changes.Add(op.Key, consumer.Put(op.Version, []byte(op.Value)))
		case op.Kind == history.Delete:
			changes.Add(op.Key, consumer.Delete(op.Version))
		}
	}
	return changes
}
