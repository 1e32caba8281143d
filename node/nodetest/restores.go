package nodetest

import (
	"testing"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/node/backup/backupjob"
	"github.com/ringfort/ringfort/shardmap"
)

// BackupsIn returns Options.Backups for nodes whose every location is one directory, which kvctl can read too.
func BackupsIn(dir string) func(int) backupjob.Environment {
	return func(int) backupjob.Environment {
		return backupjob.Environment{Open: func(string) (locations.Storage, error) { return locations.Dir(dir), nil }}
	}
}

// BeginRestore marks an empty cluster as being restored. No process takes part, so the restore stays
// unfinished until it is abandoned.
func (c *Cluster) BeginRestore(t *testing.T, mark string) (abandon func()) {
	t.Helper()
	c.askRestores(t, func(leader adminv1.SharedRestoresClient, markVersion uint64) error {
		request := &adminv1.BeginSharedRestoreRequest{Mark: mark, MarkVersion: markVersion, PartEnds: []uint32{shardmap.Slots}, Fenced: true}
		_, err := leader.BeginSharedRestore(t.Context(), request)
		return err
	})
	return func() { c.AbandonRestore(t) }
}

// AbandonRestore opens the cluster with the keys that its unfinished restore has written.
func (c *Cluster) AbandonRestore(t *testing.T) {
	t.Helper()
	c.askRestores(t, func(leader adminv1.SharedRestoresClient, markVersion uint64) error {
		_, err := leader.AbandonSharedRestore(t.Context(), &adminv1.AbandonSharedRestoreRequest{Id: markVersion, Unmark: true})
		return err
	})
}

func (c *Cluster) askRestores(t *testing.T, call func(leader adminv1.SharedRestoresClient, markVersion uint64) error) {
	t.Helper()
	conn := c.Conn(c.Leader(shardmap.SystemShard).Index)
	defer conn.Close()
	leader := adminv1.NewSharedRestoresClient(conn)
	state, err := leader.GetSharedRestore(t.Context(), &adminv1.GetSharedRestoreRequest{})
	if err == nil {
		err = call(leader, state.GetMarkVersion())
	}
	if err != nil {
		t.Fatal(err)
	}
}
