package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protodelim"
	"google.golang.org/protobuf/proto"

	"github.com/ringfort/ringfort/cluster/backup/locations"
)

// This file stores the results of a demoted primary's recent writes for its standby (docs/design/standby.md).

// Results lists what one demotion has saved. No backup or segment refers to its packs, so pruning removes them
// after OrphanAge, which is long after their results have expired.
type Results struct {
	ToKey string    `json:"to_key,omitempty"` // as in a Manifest
	Until time.Time `json:"until"`            // when all have expired
	// Shards has the packs of each shard, in order. Their messages are of type peer.v1.SavedResults.
	Shards [][]Pack `json:"shards,omitempty"`
}

func (a *Arbiter) resultsPrefix() string { return a.prefix() + "results-" }

// RecordingKey returns the key of the cluster's newest segment, which any of its standbys can decrypt. The
// recording must have reached the given time.
func (a *Arbiter) RecordingKey(ctx context.Context, recorded time.Time) (Recipients, error) {
	s, err := FindLastSegment(ctx, recent{a.Location, recorded}, a.Cluster)
	if err != nil {
		return Recipients{}, err
	}
	if s == nil {
		return Recipients{}, errors.New("the location lacks the last recorded changes")
	}
	return ParseRecipients(s.ToKey)
}

// WritePack stores messages as a pack for ReadPack. The salt keeps its name apart from those of earlier packs.
func WritePack[M proto.Message](ctx context.Context, to locations.Storage, key Recipients, salt string, messages []M) (Pack, error) {
	var raw bytes.Buffer
	for _, m := range messages {
		if _, err := protodelim.MarshalTo(&raw, m); err != nil {
			return Pack{}, err
		}
	}
	z, err := NewEncoder()
	if err != nil {
		return Pack{}, err
	}
	defer z.Close()
	data, err := key.Seal(Salted(z.EncodeAll(raw.Bytes(), nil), salt))
	if err != nil {
		return Pack{}, err
	}
	pack := Pack{SHA256: Checksum(data), Bytes: int64(len(data)), Records: int64(len(messages))}
	return pack, to.Put(ctx, pack.Name(), data)
}

// WriteResults stores the list of the demotion that began at a site epoch.
func (a *Arbiter) WriteResults(ctx context.Context, epoch uint64, list *Results) error {
	data, err := json.Marshal(list)
	if err != nil {
		return err
	}
	return a.Location.Put(ctx, fmt.Sprint(a.resultsPrefix(), epoch), data)
}

// ReadResults returns the list of the last demotion up to a site epoch, or nil if there is none.
func (a *Arbiter) ReadResults(ctx context.Context, upTo uint64) (*Results, error) {
	names, err := locations.NamesAfter(ctx, a.Location, "", noticePrefix)
	var last uint64
	for _, name := range names {
		digits, isList := strings.CutPrefix(name, a.resultsPrefix())
		if epoch, err := strconv.ParseUint(digits, 10, 64); isList && err == nil && epoch <= upTo {
			last = max(last, epoch)
		}
	}
	if err != nil || last == 0 {
		return nil, err
	}
	name := fmt.Sprint(a.resultsPrefix(), last)
	data, err := a.Location.Get(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	list := new(Results)
	if err := json.Unmarshal(data, list); err != nil {
		return nil, &locations.DamagedError{Object: name, What: "is not a list of results: " + err.Error()}
	}
	return list, nil
}
