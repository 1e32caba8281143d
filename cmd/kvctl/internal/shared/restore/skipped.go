package restore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/dustin/go-humanize"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
)

// skippedShown is how many skipped keys of each type are named on standard error. Each type has its own
// share, so that thousands of strings do not hide a queue.
const skippedShown = 5

// skipRecorder is a target that records the keys that --if-absent skips.
type skipRecorder struct {
	restores.ShardedTarget

	mu    sync.Mutex
	shown map[string][]string // the lowest stored keys of each type in the backup
	file  *output.File        // nil without --skipped
}

func newSkipRecorder(to restores.ShardedTarget, file string) (r *skipRecorder, err error) {
	r = &skipRecorder{ShardedTarget: to, shown: make(map[string][]string)}
	if file == "" {
		return r, nil
	}
	r.file, err = output.CreateFile(file)
	if err != nil {
		return nil, exit.Usagef("", "--skipped: %w", err)
	}
	return r, nil
}

// PutBatch implements backup.ShardedTarget.
func (r *skipRecorder) PutBatch(ctx context.Context, pairs []client.KV, expiries []restores.Expiry) []client.WriteResult {
	results := r.ShardedTarget.PutBatch(ctx, pairs, expiries)
	for i := range results {
		results[i].Err = r.record(pairs[i].Key, "string", results[i].Err)
	}
	return results
}

// Patch implements backup.ShardedTarget.
func (r *skipRecorder) Patch(ctx context.Context, key string, patch collection.Patch, expiry restores.Expiry, version uint64) (uint64, error) {
	version, err := r.ShardedTarget.Patch(ctx, key, patch, expiry, version)
	return version, r.record(key, patch.Type.String(), err)
}

// record returns the outcome of a write, unless it fails to record that the key was skipped.
func (r *skipRecorder) record(key, kind string, outcome error) error {
	if !errors.Is(outcome, restores.ErrExists) {
		return outcome
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	keys := append(r.shown[kind], key)
	slices.Sort(keys)
	r.shown[kind] = keys[:min(len(keys), skippedShown)]
	if r.file == nil {
		return outcome
	}
	db, name := database.Split(key)
	if err := json.NewEncoder(r.file).Encode(output.Object{{"db", int(db)}, output.Coding{}.Field("key", name), {"type", kind}}); err != nil {
		return fmt.Errorf("--skipped: %w", err)
	}
	return outcome
}

// close keeps the file only if it is complete. It returns the error of the restore, or its own.
func (r *skipRecorder) close(restoring error) error {
	if r.file == nil {
		return restoring
	}
	if restoring != nil {
		return errors.Join(restoring, r.file.Discard())
	}
	if err := r.file.Commit(); err != nil {
		return fmt.Errorf("the restore is complete, but the list of skipped keys was not written: %w", err)
	}
	return nil
}

func noteSkipped(out *output.Printer, r *skipRecorder, total int64) {
	out.Note("%s keys already existed and were not changed", humanize.Comma(total))
	unnamed, collections := total, false
	for _, kind := range slices.Sorted(maps.Keys(r.shown)) {
		collections = collections || kind != "string" && kind != collection.Namespace.String()
		for _, key := range r.shown[kind] {
			out.Note("  skipped the %s %s", kind, output.DescribeKey(key))
			unnamed--
		}
	}
	if unnamed > 0 {
		out.Note("  and %s more; kvctl backup restore --skipped FILE lists all of them", humanize.Comma(unnamed))
	}
	if collections {
		out.Note("the old elements of a skipped collection are not merged into it; see docs/operate/restore.md#undo-flushdb")
	}
}
