package dump

import (
	"context"
	"errors"
	"log/slog"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/storage/logstore"
	"github.com/ringfort/ringfort/raftstore/storage/setaside"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

// readWithLog calls read with a replica's data as of the end of its Raft log. The state alone lacks all
// writes since its last flush. The warnings of the replica say why the data may be incomplete.
func readWithLog(fs vfs.FS, storeDir string, db *pebble.DB, rec shardmap.Record, read func(setaside.Replica, statedb.Reader) error) (err error) {
	replica := setaside.Replica{Shard: rec.Shard, Slots: rec.Arc}
	logs, err := logstore.OpenStopped(fs, fs.PathJoin(storeDir, "log"), errorsOnly{pebble.DefaultLogger})
	if err != nil {
		replica.Warnings = []string{"its log cannot be read: " + err.Error()}
		return read(replica, statedb.Read(db))
	}
	defer func() { err = errors.Join(err, logs.Close()) }()
	archive, err := setaside.Open(setaside.Options{FS: fs, StoreDir: storeDir, Logger: slog.Default(), ReadOnly: true})
	if err != nil {
		return err
	}
	from := setaside.Source{State: db, ApplyConfiguration: group.ApplyConfiguration}
	from.Log = func(shard shardmap.ShardID, _ shardmap.ReplicaID) setaside.Log {
		if !logs.Info(uint64(shard)).Exists {
			return nil
		}
		return logs.Log(uint64(shard))
	}
	for _, member := range rec.Replicas {
		if uint64(member.ID) == logs.Info(uint64(rec.Shard)).Replica {
			from.Self = member.Node
		}
	}
	return archive.Preview(context.Background(), from, replica, read)
}
