package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/mirror"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/fault"
)

const (
	copiedPrefix   = "copied/"
	accountsPrefix = copiedPrefix + "account/"
	chainPrefix    = copiedPrefix + "chain/"
	copiedAccounts = 6
)

// addCopies gives the plan at least two splits and a partition. A third of the plans begin with one
// shard, where a mirror needs no checks until the first split.
func addCopies(p *Plan, rng *rand.Rand) {
	p.Copies = true
	if rng.IntN(3) > 0 {
		p.spanShards(rng)
	} else if len(p.Features) == 1 { // earlier features may need their shards
		p.Shards = 1
	}
	for len(p.Cuts) < 2 {
		p.Cuts = append(p.Cuts, shardmap.Slot(1+rng.IntN(shardmap.Slots-1)))
	}
	p.endWith(drawStepOf(rng, fault.Isolate, p.Nodes))
}

// copies checks that package mirror publishes only states that have existed (WH11). Its writers keep two
// invariants: the accounts add up to 0, and the links of a chain have no gap.
type copies struct {
	s       *scenario
	writer  *client.Client
	reader  *client.Client // its calls are delayed, so that writes come between its steps
	lasting *mirror.Mirror
	stop    context.CancelFunc
	reading sync.WaitGroup
	checked atomic.Int64 // snapshots

	mu    sync.Mutex
	wrong error // the first
}

func (c *copies) start(workers *sync.WaitGroup, quit <-chan struct{}) (err error) {
	if !c.s.plan.Copies {
		return nil
	}
	if c.writer, err = c.s.open(0xc0, client.WithTimeout(callTimeout)); err != nil {
		return err
	}
	if c.reader, err = c.s.open(0xc1, c.s.slowCalls()); err != nil {
		return errors.Join(err, c.writer.Close())
	}
	ctx, stop := context.WithCancel(context.Background())
	c.lasting, c.stop = mirror.New(c.reader, client.Prefix(copiedPrefix)), stop
	c.reading.Go(func() { c.inspect(ctx, c.lasting) })
	for i, step := range []func(*rand.Rand){c.transfer, c.transfer, c.newChain(), c.listAgain} {
		rng := rand.New(rand.NewPCG(c.s.plan.Seed, 0xc09+uint64(i)))
		workers.Go(func() {
			for {
				select {
				case <-quit:
					return
				case <-time.After(between(rng, 0, think.Most)):
					step(rng)
				}
			}
		})
	}
	return nil
}

// transfer moves an amount between two accounts. Half of the transactions also write a key that no mirror has.
func (c *copies) transfer(rng *rand.Rand) {
	accounts, outside := rng.Perm(copiedAccounts), rng.IntN(2*copiedAccounts)
	amount := 1 + rng.Int64N(1000)
	_ = c.writer.Update(context.Background(), func(tx *client.Tx) error { // any outcome keeps the sum
		tx.Add(fmt.Sprint(accountsPrefix, accounts[0]), amount)
		tx.Add(fmt.Sprint(accountsPrefix, accounts[1]), -amount)
		if outside < copiedAccounts {
			tx.Put(fmt.Sprint("uncopied/", outside), nil)
		}
		return nil
	})
}

func chainLink(n int) string { return fmt.Sprint(chainPrefix, n) }

// newChain returns a step that writes a few links without a pause, each after the previous one has been
// acknowledged. A link is a plain put, or a transaction that reads the previous link.
func (c *copies) newChain() func(*rand.Rand) {
	links := 0
	return func(rng *rand.Rand) {
		ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
		defer cancel()
		for range 2 {
			var err error
			if links == 0 || rng.IntN(4) > 0 {
				_, err = c.writer.Put(ctx, chainLink(links), nil)
			} else {
				err = c.writer.Update(ctx, func(tx *client.Tx) error {
					previous, err := tx.Get(chainLink(links - 1))
					tx.Put(chainLink(links), previous.Value)
					return err
				})
			}
			if err != nil {
				return
			}
			links++
		}
		if rng.IntN(8) > 0 || c.lasting.Sync(ctx) != nil {
			return
		}
		if _, found := c.lasting.Get(chainLink(links - 1)); !found {
			c.fail(fmt.Errorf("after Sync, a mirror lacks the acknowledged key %s", chainLink(links-1)))
		}
	}
}

// listAgain runs another mirror for a moment, to check listings and the first changes after them.
func (c *copies) listAgain(rng *rand.Rand) {
	ctx, cancel := context.WithTimeout(context.Background(), between(rng, 0, time.Second))
	defer cancel()
	m := mirror.New(c.reader, client.Prefix(copiedPrefix))
	defer m.Close()
	c.inspect(ctx, m)
}

func (c *copies) inspect(ctx context.Context, m *mirror.Mirror) {
	links := 0
	for u, err := range m.Updates(ctx) {
		if errors.Is(err, mirror.ErrStopped) {
			c.fail(err)
		}
		if err != nil {
			return
		}
		shown, err := checkCopy(u.Snapshot)
		if err == nil && shown < links {
			err = fmt.Errorf("a mirror has gone back from %d links to %d", links, shown)
		}
		c.fail(err)
		links = shown
		c.checked.Add(1)
	}
}

// checkCopy returns the length of the chain, and an error if the snapshot breaks an invariant.
func checkCopy(s mirror.Snapshot) (links int, _ error) {
	sum, last := 0, -1
	for item := range s.Range(client.Prefix(accountsPrefix).Bounds()) {
		balance, err := strconv.Atoi(string(item.Value))
		if err != nil {
			return 0, err
		}
		sum += balance
	}
	for item := range s.Range(client.Prefix(chainPrefix).Bounds()) {
		n, err := strconv.Atoi(item.Key[len(chainPrefix):])
		if err != nil {
			return 0, err
		}
		links, last = links+1, max(last, n)
	}
	if sum != 0 || links != last+1 {
		return links, fmt.Errorf("a mirror has published a torn state: the accounts add up to %d, and the chain has %d of %d links", sum, links, last+1)
	}
	return links, nil
}

func (c *copies) fail(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.wrong == nil {
		c.wrong = err
	}
}

// finish demands that the mirror catches up once the faults are over.
func (c *copies) finish(well bool, report *Report) error {
	if c.lasting == nil {
		return nil
	}
	if well {
		c.fail(c.compare())
	}
	c.stop()
	c.reading.Wait()
	c.lasting.Close()
	report.Copies = int(c.checked.Load())
	return errors.Join(c.wrong, c.reader.Close(), c.writer.Close())
}

func (c *copies) compare() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := errors.Join(c.lasting.Sync(ctx), c.lasting.Wait(ctx)); err != nil {
		return fmt.Errorf("a minute after the last fault: %w", err)
	}
	local, keys := c.lasting.Snapshot(), 0
	for item, err := range c.writer.Scan(ctx, client.Prefix(copiedPrefix)) {
		if err != nil {
			return err
		}
		if copied, _ := local.Get(item.Key); copied.Version != item.Version {
			return fmt.Errorf("a mirror has %s at version %d, and the cluster at %d", item.Key, copied.Version, item.Version)
		}
		keys++
	}
	if local.Len() != keys {
		return fmt.Errorf("a mirror has %d keys, and the cluster %d", local.Len(), keys)
	}
	return nil
}
