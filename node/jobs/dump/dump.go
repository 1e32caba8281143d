package dump

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/text/exportline"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/setaside"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

// Summary describes a finished dump.
type Summary struct {
	Keys    int
	Applied uint64 // the log index that the data reflects
}

// Shard writes a replica's keys to out, one JSON object per line. TTLs count from now, and expired
// keys are left out. If the keys may lack acknowledged writes, it writes them and returns an error.
func Shard(out io.Writer, fs vfs.FS, dataDir string, shard shardmap.ShardID, now time.Time) (s Summary, err error) {
	db, err := pebble.Open(fs.PathJoin(dataDir, "store", "state"), &pebble.Options{
		FS: fs, ReadOnly: true, DisableWAL: true, Logger: errorsOnly{pebble.DefaultLogger},
		EventListener: &pebble.EventListener{DataCorruption: func(pebble.DataCorruptionInfo) {}}, // the read returns the error
	})
	if err != nil {
		return s, fmt.Errorf("%s must be the data directory of a stopped node: %w", dataDir, err)
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	rec, err := findShard(statedb.Read(db), shard)
	if err != nil {
		return s, err
	}
	err = readWithLog(fs, fs.PathJoin(dataDir, "store"), db, rec, func(r setaside.Replica, data statedb.Reader) error {
		applied, _, err := state.LoadApplied(data, r.Slots.From)
		if err != nil {
			return err
		}
		s.Applied = applied.Index
		if s.Keys, err = Slots(out, data, r.Slots, now); err != nil || len(r.Warnings) == 0 {
			return err
		}
		return fmt.Errorf("the %d keys that were printed may lack acknowledged writes of the replica: %s", s.Keys, strings.Join(r.Warnings, "; "))
	})
	return s, err
}

// SetAside is like Shard for a replica that the node has set aside. It returns the replica's warnings.
func SetAside(out io.Writer, fs vfs.FS, dataDir string, id shardmap.ReplicaID, now time.Time) (keys int, warnings []string, err error) {
	archive, err := setaside.Open(setaside.Options{FS: fs, StoreDir: fs.PathJoin(dataDir, "store"), Logger: slog.Default(), ReadOnly: true})
	if err != nil {
		return 0, nil, err
	}
	err = archive.Read(id, func(r setaside.Replica, data statedb.Reader) (err error) {
		warnings = r.Warnings
		keys, err = Slots(out, data, r.Slots, now)
		return err
	})
	return keys, warnings, err
}

// Slots writes the keys of some slots, and returns their number. It omits ephemeral keys, which an
// import would make permanent.
func Slots(out io.Writer, data statedb.Reader, arc shardmap.Arc, now time.Time) (keys int, err error) {
	buffered, micros := bufio.NewWriterSize(out, 64<<10), uint64(now.UnixMicro())
	from, to := state.Span(arc)
	err = data.Scan(from, to, func(k, v []byte) error {
		slot, key, isData := state.ParseDataKey(k)
		if !isData {
			return nil
		}
		value, err := state.DecodeValue(v)
		if err != nil {
			return fmt.Errorf("key %q: %w", key, err)
		}
		if value.Due(micros) || value.Ephemeral {
			return nil
		}
		keys++
		var expiry exportline.Expiry
		if value.Expires != 0 {
			expiry.At = time.UnixMicro(int64(value.Expires))
			expiry.Left = time.Duration(max(1, (value.Expires-micros)/1000)) * time.Millisecond
		}
		if !value.Collection {
			_, err := buffered.Write(exportline.AppendString(buffered.AvailableBuffer(), string(key), value.Data, expiry))
			return err
		}
		head, err := value.Head()
		if err != nil {
			return fmt.Errorf("key %q: %w", key, err)
		}
		return writePages(buffered, string(key), state.OpenCollection(data, slot, head), expiry)
	})
	return keys, errors.Join(err, buffered.Flush())
}

// findShard returns the descriptor of a data shard, which is stored in its first slot.
func findShard(data state.Reader, shard shardmap.ShardID) (shardmap.Record, error) {
	var others []shardmap.ShardID
	for slot := shardmap.Slot(0); slot < shardmap.Slots; slot++ {
		switch rec, found, err := state.ReadRecord(data, slot); {
		case err != nil:
			return shardmap.Record{}, err
		case found && rec.Shard == shard:
			return rec, nil
		case found:
			others, slot = append(others, rec.Shard), rec.Arc.To-1
		}
	}
	return shardmap.Record{}, kverr.New(kverr.Invalid, "this node has no data shard %d; it has %v, and any set-aside replicas are in store/set-aside", shard, others)
}

// writePages writes the lines of a collection.
func writePages(out io.Writer, key string, c *collection.Collection, expiry exportline.Expiry) error {
	for cursor, offset := []byte(nil), 0; ; {
		page, next, err := c.Page(cursor)
		if err != nil {
			return fmt.Errorf("key %q: %w", key, err)
		}
		page.Incomplete = page.Incomplete || next != nil
		if _, err := out.Write(exportline.AppendPage(nil, key, &page, offset, expiry)); err != nil || next == nil {
			return err
		}
		cursor, offset = next, offset+len(page.Elements)
	}
}

type errorsOnly struct{ pebble.Logger }

func (errorsOnly) Infof(string, ...any) {}
