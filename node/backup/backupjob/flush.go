package backupjob

import (
	"cmp"
	"context"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	flushAttempt = 5 * time.Second
	flushRetry   = 200 * time.Millisecond
)

// Flush returns when a continuous schedule, if there is one, has stored every write that was acknowledged
// before the call. It retries until ctx ends. The node must lead the system shard.
func (j *Job) Flush(ctx context.Context) error {
	for timeout := flushAttempt; ; {
		entry, err := j.read(ctx)
		if err != nil || !entry.GetSchedule().GetContinuous() {
			return err
		}
		failure := entry.GetProgress().GetFailures()[taskChanges]
		if runner := shardmap.NodeID(entry.GetRunner()); runner != "" {
			began := time.Now()
			_, err = call(ctx, j, runner, timeout, peerv1.BackupJobsClient.FlushChanges, nil)
			if err == nil {
				return nil
			}
			timeout += 2 * time.Since(began) // a segment may take longer than one attempt
		}
		if clock.Sleep(ctx, flushRetry) != nil {
			return kverr.New(kverr.Unavailable, "%s", cmp.Or(failure, "the recording is behind, or waits for the location or a shard"))
		}
	}
}

// FlushChanges implements peerv1.BackupJobsServer.
func (s peerService) FlushChanges(ctx context.Context, req *peerv1.BackupJobRequest) (*peerv1.FlushChangesResponse, error) {
	if err := s.admit(req); err != nil {
		return nil, err
	}
	stored := make(chan struct{})
	for requests := s.j.flushes; ; requests = nil {
		select {
		case requests <- stored:
		case <-stored:
			return new(peerv1.FlushChangesResponse), nil
		case <-ctx.Done():
			return nil, kverr.New(kverr.Unavailable, "this node has not recorded the changes in time")
		}
	}
}
