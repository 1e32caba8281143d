package deletejob

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

const (
	maxRunning = 16
	maxPerUser = 4 // unless the user is an operator
	// Jobs that have ended are kept within these bounds, for their waiters and for retried starts.
	maxEnded      = 64
	maxEndedBytes = 64 << 10
)

// table is the stored jobs, in the order of their last changes.
type table []*peerv1.DeleteJobRecord

func isRunning(r *peerv1.DeleteJobRecord) bool {
	return r != nil && r.Job.State == adminv1.DeleteJobState_DELETE_JOB_STATE_RUNNING
}

func readTable(ctx context.Context, system catalog.Catalog) (table, error) {
	stored, err := system.Get(ctx, registry.DeleteJobsKey())
	if err != nil {
		return nil, err
	}
	return registry.DeleteJobsOf(stored.Data)
}

// FindRunning returns the ID of a running job, or "" if there is none.
func FindRunning(ctx context.Context, system catalog.Catalog) (string, error) {
	jobs, err := readTable(ctx, system)
	if running := jobs.running(); len(running) > 0 {
		return running[0].Job.Id, nil
	}
	return "", err
}

// changeTable stores the result of edit, unless that is nil.
func changeTable(ctx context.Context, system catalog.Catalog, edit func(table) (table, error)) error {
	return system.Change(ctx, registry.DeleteJobsKey(), func(stored replica.Value) ([]byte, error) {
		t, err := registry.DeleteJobsOf(stored.Data)
		if err != nil {
			return nil, err
		}
		if t, err = edit(t); t == nil {
			return nil, err
		}
		return registry.DeleteJobsEntry(t).Value, nil
	})
}

func (t table) find(id string) *peerv1.DeleteJobRecord {
	for _, r := range t {
		if r.Job.Id == id {
			return r
		}
	}
	return nil
}

func (t table) running() table {
	return slices.DeleteFunc(slices.Clone(t), func(r *peerv1.DeleteJobRecord) bool { return !isRunning(r) })
}

// add returns the table with a new job, or nil if it has that job (DJ3).
func (t table) add(r *peerv1.DeleteJobRecord, operator bool) (table, error) {
	known := t.find(r.Job.Id).GetJob()
	own := slices.DeleteFunc(t.running(), func(other *peerv1.DeleteJobRecord) bool { return other.Job.User != r.Job.User })
	switch {
	case known != nil && known.User == r.Job.User && proto.Equal(known.Spec, r.Job.Spec):
		return nil, nil
	case known != nil:
		return nil, kverr.New(kverr.Conflict, "another delete job has the ID %s; choose a new ID", known.Id)
	case len(own) >= maxPerUser && !operator:
		return nil, kverr.New(kverr.Overloaded, "user %s already runs %d delete jobs; see kvctl job list", r.Job.User, len(own))
	case len(t.running()) >= maxRunning:
		return nil, kverr.New(kverr.Overloaded, "the limit of %d running delete jobs has been reached; see kvctl job list", maxRunning)
	}
	return append(t, r), nil
}

// update returns the table with the progress or the end of a job, or nil if it has ended before (DJ3).
func (t table) update(r *peerv1.DeleteJobRecord) table {
	if !isRunning(t.find(r.Job.Id)) {
		return nil
	}
	kept, ended, bytes := table{r}, 0, 0
	if !isRunning(r) {
		ended++
	}
	for _, other := range slices.Backward(t) {
		if !isRunning(other) {
			if ended, bytes = ended+1, bytes+proto.Size(other); ended > maxEnded || bytes > maxEndedBytes {
				continue
			}
		}
		if other.Job.Id != r.Job.Id {
			kept = append(kept, other)
		}
	}
	slices.Reverse(kept)
	return kept
}
