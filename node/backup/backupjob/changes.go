package backupjob

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/recording"
	"github.com/ringfort/ringfort/cluster/backup/writing"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/wake"
)

const (
	// segmentEvery is how often changes are saved by default, unless backups are more frequent.
	segmentEvery = time.Minute
	followRetry  = 5 * time.Second
)

// recordChanges runs the continuous part of a schedule until ctx ends.
func (r *runner) recordChanges(ctx context.Context) {
	for ctx.Err() == nil {
		err := r.follow(ctx)
		r.conclude(ctx, taskChanges, err)
		if _, conflict := errors.AsType[*writing.KeyConflictError](err); conflict {
			// Recording resumes once the newest backup has this node's key, as the next one would anyway.
			_, _ = r.Create(ctx, r.options()) // it records its own failure
		}
		pause(ctx, followRetry, nil)
	}
}

func (r *runner) follow(ctx context.Context) error {
	to, err := r.open(ctx)
	if err != nil {
		return err
	}
	m := r.o.Map()
	var addresses []string
	for _, node := range m.Nodes() {
		addresses = append(addresses, node.Address)
	}
	c, err := client.Open(ctx, strings.Join(addresses, ","), client.WithClusterID(m.ClusterID()), client.WithDialer(r.o.Dial), client.WithClock(r.o.Clock),
		client.WithDialOptions(grpc.WithPerRPCCredentials(database.Selection(database.All))))
	if err != nil {
		return err
	}
	defer c.Close() // it has written nothing
	return recording.Follow(ctx, r.cluster(), c, to, recording.FollowOptions{
		Options: r.options(), ClusterID: m.ClusterID(), Now: r.now, Sync: r.clock.Sync, Schedule: r,
		Every: r.segmentInterval(), AuditUnit: min(segmentEvery, micros(r.entry.GetSchedule().GetEveryUs())),
		Site: r.site, Stored: r.noteSite, Flushes: r.flushes,
		InDirectory: !strings.HasPrefix(r.entry.GetSchedule().GetLocation(), locations.S3Scheme),
	})
}

func (r *runner) segmentInterval() time.Duration {
	s := r.entry.GetSchedule()
	return min(cmp.Or(micros(s.GetChangesEveryUs()), segmentEvery), micros(s.GetEveryUs()))
}

// stallLimit allows for one late segment and for retries.
func (r *runner) stallLimit() time.Duration { return 2*r.segmentInterval() + time.Minute }

func (r *runner) stalledLocked() bool { return r.o.Clock.Mono()-r.recordedAt > r.stallLimit() }

// watchRecording reports a recording that neither advances nor fails, because it waits for the location
// or for a shard.
func (r *runner) watchRecording(ctx context.Context) {
	for ctx.Err() == nil {
		if r.stalledUnnoticed() {
			r.conclude(ctx, taskChanges, fmt.Errorf("the recording has not advanced for more than %s; it needs the location and every shard", r.stallLimit()))
		}
		pause(ctx, followRetry, nil)
	}
}

func (r *runner) stalledUnnoticed() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.progress
	awaitsFirstBackup := p.GetChangesUntilUs() == 0 && (p.GetLast() == nil || p.GetRunningSinceUs() != 0)
	if awaitsFirstBackup || r.replaced() {
		r.recordedAt = r.o.Clock.Mono()
	}
	return r.stalledLocked() && p.GetFailures()[taskChanges] == ""
}

// Context implements backup.Schedule.
func (r *runner) Context() context.Context { return r.aborted }

// Latest implements backup.Schedule.
func (r *runner) Latest() time.Time {
	if p, _ := r.report(); p.GetLast() != nil {
		return time.UnixMicro(p.GetLast().GetUnixUs())
	}
	return time.Time{}
}

// Started implements backup.Schedule.
func (r *runner) Started() { wake.Up(r.started) }

// Gap implements backup.Schedule. The failure lasts until the next call of Recorded.
func (r *runner) Gap(from time.Time, reason string) {
	if !from.IsZero() {
		r.update(func(p *adminv1.BackupProgress) { openGap(p, from) })
	} else if p, _ := r.report(); p.GetChangesUntilUs() == 0 {
		return // The recording is only starting.
	}
	r.conclude(r.aborted, taskChanges, errors.New(reason))
}

// Recorded implements backup.Schedule.
func (r *runner) Recorded(until time.Time) {
	r.mu.Lock() // not update: a busy cluster fills many segments between two renewals
	defer r.mu.Unlock()
	if micros := max(0, until.UnixMicro()); micros != r.progress.ChangesUntilUs {
		r.progress.ChangesUntilUs, r.recordedAt = micros, r.o.Clock.Mono()
	}
	closeGap(r.progress, until)
	if !r.stalledLocked() { // The changes of the other shards are still saved while one is unavailable.
		delete(r.progress.Failures, taskChanges)
	}
}
