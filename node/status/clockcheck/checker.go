package clockcheck

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// tolerance is far above the error of a synchronized clock.
	tolerance = time.Second
	interval  = 4 * time.Second
	// pausePerPeer follows a survey, so that a node's rate of questions does not grow with the cluster.
	pausePerPeer = 250 * time.Millisecond
)

// Options configure a Checker. All are required.
type Options struct {
	Self    shardmap.NodeID
	Members func() []shardmap.Node
	// Ask reads a peer's wall clock in microseconds. It calls done exactly once, with 0 after a failure.
	Ask    func(peer shardmap.NodeID, timeout time.Duration, done func(wall uint64))
	Clock  clock.Clock
	Logger *slog.Logger
}

// Checker holds the latest result. The zero value is ready for use.
type Checker struct{ offset atomic.Int64 }

// Offset returns how far the clock is at least ahead of a majority of the members, or behind if it is
// negative. It is 0 unless that is known to exceed a second.
func (c *Checker) Offset() time.Duration { return time.Duration(c.offset.Load()) }

// Run checks the clock until ctx ends.
func (c *Checker) Run(ctx context.Context, o Options) {
	for round, pause := 0, interval; clock.Sleep(ctx, pause) == nil; round++ {
		peers, was := o.peers(), c.Offset()
		pause = interval
		if was == 0 && (len(peers) == 0 || !o.disagrees(ctx, peers[round%len(peers)])) {
			continue
		}
		pause = max(interval, time.Duration(len(peers))*pausePerPeer)
		offset := confirmedOffset(o.compare(ctx, peers...), len(peers)+1, was)
		if ctx.Err() != nil {
			return
		}
		c.offset.Store(int64(offset))
		if was == 0 && offset != 0 {
			o.Logger.Warn("this node's clock differs from most other nodes; check its time synchronization", "offset", offset)
		}
	}
}

// peers begins after this node, so that the nodes do not all ask the same one.
func (o *Options) peers() []shardmap.Node {
	members := o.Members()
	i := slices.IndexFunc(members, func(n shardmap.Node) bool { return n.ID == o.Self })
	if i < 0 {
		return nil
	}
	return slices.Concat(members[i+1:], members[:i])
}

func (o *Options) disagrees(ctx context.Context, peer shardmap.Node) bool {
	offsets := o.compare(ctx, peer)
	return len(offsets) > 0 && offsets[0].Abs() > tolerance
}

// compare returns the least possible offset from each peer that answers.
func (o *Options) compare(ctx context.Context, peers ...shardmap.Node) (offsets []time.Duration) {
	type reading struct{ before, theirs, after uint64 }
	readings := make(chan reading, len(peers))
	for _, peer := range peers {
		before := o.Clock.WallMicros()
		o.Ask(peer.ID, interval, func(wall uint64) { readings <- reading{before, wall, o.Clock.WallMicros()} })
	}
	for range peers {
		select {
		case r := <-readings:
			if r.theirs != 0 {
				closest := min(max(r.theirs, r.before), r.after)
				offsets = append(offsets, time.UnixMicro(int64(closest)).Sub(time.UnixMicro(int64(r.theirs))))
			}
		case <-ctx.Done():
			return nil
		}
	}
	return offsets
}

// confirmedOffset returns the offset that a majority of the members confirm. Fewer cannot tell whose clock is wrong,
// but they uphold an earlier finding, so that it does not vanish when a peer fails.
func confirmedOffset(offsets []time.Duration, members int, was time.Duration) time.Duration {
	needed := members/2 + 1
	if was != 0 {
		needed = min(needed, len(offsets))
	}
	if needed == 0 || len(offsets) < needed {
		return 0
	}
	slices.Sort(offsets)
	if ahead := offsets[len(offsets)-needed]; ahead > tolerance {
		return ahead
	}
	if behind := offsets[needed-1]; behind < -tolerance {
		return behind
	}
	return 0
}
