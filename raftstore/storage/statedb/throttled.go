package statedb

import (
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/bulk"
)

// throttledFS has compactions rest between the blocks that they write. Pebble holds
// none of its locks then.
type throttledFS struct {
	vfs.FS
	budget *bulk.Budget
}

// compactionCategory is Pebble's name for what a compaction writes.
const compactionCategory vfs.DiskWriteCategory = "pebble-compaction"

// Create implements vfs.FS.
func (fs throttledFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.Create(name, category)
	if err != nil || category != compactionCategory || !strings.HasSuffix(name, ".sst") {
		return f, err
	}
	return throttledTable{f, fs.budget.NewJob(bulk.Compaction)}, nil
}

type throttledTable struct {
	vfs.File
	job *bulk.Job
}

// Write implements vfs.File.
func (f throttledTable) Write(p []byte) (int, error) {
	f.job.Step(1)
	return f.File.Write(p)
}
