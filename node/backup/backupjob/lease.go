package backupjob

import (
	"context"
	"errors"
	"time"

	"google.golang.org/protobuf/proto"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/backoff"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// pollEvery is how often nodes read the entry, and the runner renews its lease.
	pollEvery = 2 * time.Second
	// idlePollEvery applies without a schedule. It matters only to a node that missed the offer of one.
	idlePollEvery = 30 * time.Second
	// leaseTime counts from before a renewal is sent, and takeoverAfter from after it was seen. The
	// difference allows for clocks that run at different rates (BS1).
	leaseTime     = 15 * time.Second
	takeoverAfter = 20 * time.Second
	// A runner whose backups found something unavailable yieldAfter times leaves the lease to others
	// for yieldFor, because the cause may be one of its own links.
	yieldAfter = 5
	yieldFor   = 5 * pollEvery
	// releaseRetries is how often a stopping node retries the release of its lease.
	releaseRetries = 4
)

var releaseBackoff = backoff.Policy{First: 25 * time.Millisecond, Longest: 200 * time.Millisecond}

// candidate acquires, renews and releases the lease. It belongs to one goroutine.
type candidate struct {
	*Job
	runner  *runner       // nil unless this node holds the lease
	version uint64        // of the entry when it was last read
	seen    time.Duration // when that version was first read
	yields  time.Duration // until when it leaves the lease to others
}

func (c *candidate) run(ctx context.Context) {
	for ctx.Err() == nil {
		wait := pollEvery
		if c.o.Map() != nil {
			if err := c.step(ctx, false); err != nil {
				c.o.Logger.Debug("could not read or update the backup schedule", "error", err)
			} else if c.Held().GetSchedule() == nil {
				wait = idlePollEvery
			}
		}
		pause(ctx, wait, c.poll)
	}
	if c.runner == nil {
		return
	}
	c.runner.stop()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout)
	defer cancel()
	err := c.step(ctx, true)
	// The node may just have handed the system shard over to a leader that is not ready yet.
	for failures := 1; err != nil && failures <= releaseRetries && clock.Sleep(ctx, releaseBackoff.Pause(failures)) == nil; failures++ {
		err = c.step(ctx, true)
	}
	if err != nil {
		c.o.Logger.Info("could not hand over the backup schedule; another node will take it when the lease expires", "error", err)
	}
}

// step reads the entry and makes the change that is due, if any.
func (c *candidate) step(ctx context.Context, leaving bool) error {
	if c.runner != nil && c.runner.checkLease() != nil {
		c.resign("the lease has expired")
	}
	entry, err := c.askLeader(ctx, peerv1.BackupJobsClient.ReadBackupJob, nil)
	if err != nil || entry.GetVersion() != c.version {
		c.refused.Store(nil)
	}
	if err != nil {
		return err
	}
	if entry.GetSchedule() != nil && !leaving {
		c.clock.Sync(ctx)
	}
	if entry.GetVersion() != c.version {
		c.version, c.seen = entry.GetVersion(), c.o.Clock.Boot()
	}
	mine := entry.GetRunner() == string(c.o.Self)
	if !mine && entry.GetRunner() != "" && c.o.Clock.Boot()-c.seen < takeoverAfter {
		c.resign("another node has taken over")
		return nil
	}
	next, able := proto.CloneOf(entry), !leaving && c.canRun(entry) && c.o.Clock.Boot() >= c.yields
	if r := c.runner; r != nil {
		switch {
		case !mine || !sameSchedule(r.entry, entry):
			c.resign("the schedule has changed")
		case leaving:
			c.resign("the node is stopping")
		case r.unavailable.Load() >= yieldAfter:
			c.resign("another node may have better connections")
			able, c.yields = false, c.o.Clock.Boot()+yieldFor
		case !able && r.failing(): // a failed check alone must not end a long backup
			c.resign("this node cannot use the location")
		}
		if mine && r.entry.GetMarker() == entry.GetMarker() {
			next.Progress, next.Cut = r.report()
			pruneIfKeepChanged(r.entry, next)
		}
	}
	if c.runner == nil && next.Progress != nil {
		next.Progress.RunningSinceUs = 0
	}
	if c.runner != nil || able {
		return c.hold(ctx, next)
	}
	return c.vacate(ctx, next)
}

// vacate stores that no node runs the schedule. If the marker is missing and no other node has taken
// the free lease either, the location was emptied, so its backups no longer count as restorable.
func (c *candidate) vacate(ctx context.Context, next *peerv1.BackupJob) error {
	switch {
	case next.GetRunner() != "":
		next.Runner = ""
		if next.GetSchedule() == nil {
			next.RemovedVersion = rank(next)
		}
	case next.GetProgress().GetLast() != nil && c.missesMarker(next) && c.o.Clock.Boot()-c.seen >= takeoverAfter:
		next.Progress.Last, next.Progress.ChangesUntilUs = nil, 0
	default:
		return nil
	}
	_, err := c.askLeader(ctx, peerv1.BackupJobsClient.SwapBackupJob, next)
	return err
}

// hold acquires or renews the lease by storing next.
func (c *candidate) hold(ctx context.Context, next *peerv1.BackupJob) error {
	next.Runner = string(c.o.Self)
	expires := c.o.Clock.Boot() + leaseTime
	if _, err := c.askLeader(ctx, peerv1.BackupJobsClient.SwapBackupJob, next); err != nil {
		if !errors.Is(err, kverr.CondFailed) {
			c.refused.Store(new(summary(err)))
		}
		return err
	}
	if c.runner == nil {
		c.o.Logger.Info("this node runs the backup schedule", "location", next.GetSchedule().GetLocation())
		c.runner = startRunner(ctx, c.Job, next, expires)
	}
	c.runner.expires.Store(int64(expires))
	return nil
}

func (c *candidate) resign(reason string) {
	if c.runner != nil {
		c.runner.stop()
		c.runner = nil
		c.o.Logger.Info("this node no longer runs the backup schedule", "reason", reason)
	}
}

// askLeader calls the leader of the system shard. A swap is conditional, so it may be sent again.
func (c *candidate) askLeader(ctx context.Context, m method[peerv1.BackupJob], argument *peerv1.BackupJob) (entry *peerv1.BackupJob, err error) {
	held := c.Held()
	request := leadersearch.Request{Shard: leadersearch.OwnerOf(shardmap.SystemArc.From, c.o.Map), Resend: true}
	err = c.o.Leaders.Call(ctx, request, func(ctx context.Context, node shardmap.NodeID) (err error) {
		entry, err = call(ctx, c.Job, node, callTimeout, m, argument)
		return err
	})
	if err == nil {
		c.adopt(held, entry)
	}
	return entry, err
}
