package transfer

import (
	"context"
	"errors"
	"sync/atomic"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/ndjson"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/internal/text/exportline"
	"github.com/ringfort/ringfort/shardmap"
)

// deleteWatch is a store that notices when an import skips a key that a delete job may then remove.
type deleteWatch struct {
	ndjson.Store
	ranges  map[string]keyrange.Range // of the jobs that ran when the import began, by ID
	covered atomic.Bool               // a skipped key is in one of them
}

// watchDeletes takes a job to cover all keys if the user cannot see its range.
func watchDeletes(ctx context.Context, env *cmdenv.Env, to ndjson.Store) *deleteWatch {
	w := &deleteWatch{Store: to, ranges: make(map[string]keyrange.Range)}
	allSlots := shardmap.Arc{To: shardmap.Slots}
	for _, job := range runningDeletes(ctx, env) {
		w.ranges[job.ID] = keyrange.Range{Database: database.All, Slots: allSlots}
	}
	if len(w.ranges) == 0 {
		return w
	}
	request := &adminv1.ListDeleteJobsRequest{ClusterId: env.Cluster.Target.ClusterID}
	listed, err := admin.Call(ctx, env.Member(), admin.Conn.ListDeleteJobs, request)
	if err != nil {
		return w
	}
	for _, job := range listed.GetJobs() {
		spec := job.GetSpec()
		db, err := database.Parse(spec.GetDatabase())
		if _, running := w.ranges[job.GetId()]; running && err == nil {
			w.ranges[job.GetId()] = keyrange.Range{Database: db, From: string(spec.GetFrom()), To: string(spec.GetTo()), Slots: allSlots}
		}
	}
	return w
}

// runningDeletes returns nothing for a user who may not view the cluster.
func runningDeletes(ctx context.Context, env *cmdenv.Env) []health.DeleteJob {
	status, err := env.Cluster.Status(ctx)
	if err != nil {
		return nil
	}
	return status.DeleteJobs
}

func (w *deleteWatch) Put(ctx context.Context, key string, value []byte, expiry exportline.Expiry) error {
	err := w.Store.Put(ctx, key, value, expiry)
	w.note(key, err)
	return err
}

func (w *deleteWatch) Patch(ctx context.Context, key string, patch collection.Patch, expiry exportline.Expiry, version uint64) (uint64, error) {
	version, err := w.Store.Patch(ctx, key, patch, expiry, version)
	w.note(key, err)
	return version, err
}

func (w *deleteWatch) note(key string, err error) {
	if !errors.Is(err, client.ErrConditionFailed) {
		return
	}
	for _, keys := range w.ranges {
		if keys.Contains([]byte(key)) {
			w.covered.Store(true)
		}
	}
}

// endangersSkipped reports whether a job may remove a skipped key. Any job that has started during the
// import may, because the skipped keys are too many to remember.
func (w *deleteWatch) endangersSkipped(ctx context.Context, env *cmdenv.Env) bool {
	if w.covered.Load() {
		return true
	}
	for _, job := range runningDeletes(ctx, env) {
		if _, known := w.ranges[job.ID]; !known {
			return true
		}
	}
	return false
}
