package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/workload"
)

const (
	// links is how many keys, and so slots, a chain goes round.
	links = 7
	// cutPause is about the time between two cuts.
	cutPause = 200 * time.Millisecond
	// One in exportEvery cuts is for an export. It can overlap with that of a backup that has failed.
	exportEvery = 3
)

// cutter keeps the cluster at one moment, again and again, as a backup does, while a client counts: it
// writes each number to the next of a few keys, and only once the one before was acknowledged. So the
// largest number in a cut says what all keys must have. After an error the count begins again, under
// other keys. The accounts of the cross-shard bank must add up to 0 in every cut.
type cutter struct {
	s     *scenario
	rng   *rand.Rand
	done  int
	banks int // cuts that had accounts
	errs  []error

	mu   sync.Mutex
	upTo progress
}

// progress is how far the count is.
type progress struct{ chain, sent, acknowledged int }

func link(chain, number int) string { return fmt.Sprintf("cut-%d-%d", chain, number%links) }

func (c *cutter) progress() progress {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.upTo
}

func (c *cutter) count(cl *client.Client, quit <-chan struct{}) {
	for at := (progress{}); ; {
		select {
		case <-quit:
			return
		default:
		}
		at.sent++
		c.set(at)
		ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
		_, err := cl.Put(ctx, link(at.chain, at.sent), []byte(strconv.Itoa(at.sent)))
		cancel()
		if at.acknowledged = at.sent; err != nil {
			at = progress{chain: at.chain + 1}
		}
		c.set(at)
		time.Sleep(8 * time.Millisecond)
	}
}

func (c *cutter) set(at progress) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.upTo = at
}

func (c *cutter) run(quit <-chan struct{}) {
	for attempt := 1; ; attempt++ {
		select {
		case <-quit:
			return
		case <-time.After(between(c.rng, cutPause/2, 2*cutPause)):
		}
		before := c.progress()
		found, after, err := c.cut(attempt%exportEvery == 0)
		if err != nil {
			c.s.logger.Info("no cut", "err", err)
			continue
		}
		c.done++
		accounts := withPrefix(found, workload.CrossBankPrefix)
		c.banks += min(len(accounts), 1)
		c.errs = append(c.errs, checkCut(withPrefix(found, fmt.Sprintf("cut-%d-", before.chain)), before, after), checkTotal(accounts))
	}
}

func withPrefix(all map[string]string, prefix string) map[string]string {
	some := maps.Clone(all)
	maps.DeleteFunc(some, func(key, _ string) bool { return !strings.HasPrefix(key, prefix) })
	return some
}

// checkTotal is an error if the accounts of a cut contain part of a transfer.
func checkTotal(accounts map[string]string) error {
	total := 0
	for _, v := range accounts {
		n, err := strconv.Atoi(v)
		if err != nil {
			return err
		}
		total += n
	}
	if total != 0 {
		return fmt.Errorf("the accounts of a cut add up to %d instead of 0: %v", total, accounts)
	}
	return nil
}

// checkCut says what is wrong with a chain in a cut that was begun and made when the count was so far.
func checkCut(found map[string]string, before, after progress) error {
	newest := 0
	for _, v := range found {
		n, err := strconv.Atoi(v)
		if err != nil {
			return err
		}
		newest = max(newest, n)
	}
	if newest < before.acknowledged || after.chain == before.chain && newest > after.sent {
		return fmt.Errorf("a cut has the numbers up to %d, but %d was acknowledged before it, and %d sent when it was there", newest, before.acknowledged, after.sent)
	}
	for n := newest; n > max(0, newest-links); n-- {
		if key := link(before.chain, n); found[key] != strconv.Itoa(n) {
			return fmt.Errorf("a cut has number %d, and %q in place of %d, which was acknowledged before that was sent", newest, found[key], n)
		}
	}
	return nil
}

// cut returns all keys as they are in a new cut, and how far the count was when that was made.
func (c *cutter) cut(forExport bool) (found map[string]string, after progress, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), moveTimeout)
	defer cancel()
	through := c.rng.IntN(len(c.s.cluster.Servers))
	if slow := c.s.plan.Sluggish; slow >= 0 && c.rng.IntN(2) == 0 {
		through = slow // it may take itself for everybody's leader
	}
	conn := c.s.cluster.Conn(through)
	defer func() { err = errors.Join(err, conn.Close()) }()
	made, err := adminv1.NewAdminClient(conn).CreateCut(ctx, &adminv1.CreateCutRequest{ForExport: forExport})
	after = c.progress()
	if err != nil {
		return nil, after, err
	}
	found = make(map[string]string)
	for _, shard := range made.GetShards() {
		bounds := []uint32{shard.GetFrom(), (shard.GetFrom() + shard.GetTo()) / 2, shard.GetTo()}
		if !made.GetSlotRanges() || bounds[0] == bounds[1] {
			bounds = []uint32{0, 0} // the whole shard
		}
		for i := range bounds[1:] {
			req := &adminv1.ReadCutRequest{Cut: made.GetCut(), Shard: shard.GetShard(), From: bounds[i], To: bounds[i+1], Extended: true}
			if err := c.read(ctx, shard.GetNodeId(), req, found); err != nil {
				return nil, after, err
			}
		}
	}
	_, err = adminv1.NewAdminClient(conn).EndCut(ctx, &adminv1.EndCutRequest{Cut: made.GetCut()})
	return found, after, err
}

func (c *cutter) read(ctx context.Context, node string, req *adminv1.ReadCutRequest, into map[string]string) (err error) {
	conn := c.s.cluster.Conn(slices.Index(c.s.ids, shardmap.NodeID(node)))
	defer func() { err = errors.Join(err, conn.Close()) }()
	for {
		page, err := adminv1.NewAdminClient(conn).ReadCut(ctx, req)
		if err != nil {
			return err
		}
		for _, r := range page.GetRecords() {
			into[string(r.GetKey())] = string(r.GetValue())
		}
		if page.GetDone() {
			return nil
		}
		req.After = page.GetLast()
	}
}
