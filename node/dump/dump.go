package dump

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"
	"unicode/utf8"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

// Summary describes a finished dump.
type Summary struct {
	Keys    int
	Applied uint64 // the log index that the data reflects
}

// Shard writes a replica's keys to out, one JSON object per line. TTLs count from now, and expired
// keys are left out.
func Shard(out io.Writer, fs vfs.FS, dataDir string, shard shardmap.ShardID, now time.Time) (s Summary, err error) {
	db, err := pebble.Open(fs.PathJoin(dataDir, "store", "state"), &pebble.Options{
		FS: fs, ReadOnly: true, DisableWAL: true, Logger: errorsOnly{pebble.DefaultLogger},
		EventListener: &pebble.EventListener{DataCorruption: func(pebble.DataCorruptionInfo) {}}, // the read returns the error
	})
	if err != nil {
		return s, fmt.Errorf("%s must be the data directory of a stopped node: %w", dataDir, err)
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	data := statedb.Read(db)
	arc, err := findShard(data, shard)
	if err != nil {
		return s, err
	}
	applied, _, err := state.LoadApplied(data, arc.From)
	if err != nil {
		return s, err
	}
	s.Applied = applied.Index

	buffered, micros := bufio.NewWriter(out), uint64(now.UnixMicro())
	lines := json.NewEncoder(buffered)
	lines.SetEscapeHTML(false)
	from, to := state.Span(arc)
	err = data.Scan(from, to, func(k, v []byte) error {
		_, key, isData := state.ParseDataKey(k)
		if !isData {
			return nil
		}
		value, err := state.DecodeValue(v)
		if err != nil {
			return fmt.Errorf("key %q: %w", key, err)
		}
		if value.Due(micros) {
			return nil
		}
		s.Keys++
		return lines.Encode(recordOf(key, value, micros))
	})
	return s, errors.Join(err, buffered.Flush())
}

// findShard returns the slots of a data shard. Its descriptor is stored in its first slot.
func findShard(data state.Reader, shard shardmap.ShardID) (shardmap.Arc, error) {
	var others []shardmap.ShardID
	for slot := shardmap.Slot(0); slot < shardmap.Slots; slot++ {
		switch rec, found, err := state.ReadRecord(data, slot); {
		case err != nil:
			return shardmap.Arc{}, err
		case found && rec.Shard == shard:
			return rec.Arc, nil
		case found:
			others, slot = append(others, rec.Shard), rec.Arc.To-1
		}
	}
	return shardmap.Arc{}, kverr.New(kverr.Invalid, "this node has no data shard %d; it has %v", shard, others)
}

type record struct {
	Key         *string `json:"key,omitempty"`
	KeyBase64   []byte  `json:"key_base64,omitempty"`
	Value       *string `json:"value,omitempty"`
	ValueBase64 []byte  `json:"value_base64,omitempty"`
	TTLMillis   uint64  `json:"ttl_ms,omitempty"`
}

func recordOf(key []byte, value state.Value, nowMicros uint64) (r record) {
	r.Key, r.KeyBase64 = textOrBinary(key)
	r.Value, r.ValueBase64 = textOrBinary(value.Data)
	if value.Expires != 0 {
		r.TTLMillis = max(1, (value.Expires-nowMicros)/1000)
	}
	return r
}

func textOrBinary(b []byte) (*string, []byte) {
	if !utf8.Valid(b) {
		return nil, b
	}
	text := string(b)
	return &text, nil
}

type errorsOnly struct{ pebble.Logger }

func (errorsOnly) Infof(string, ...any) {}
