package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	SegmentFormat = 1
	// TxnFormat is the format of a segment with parts of cross-slot transactions. Its only purpose is
	// that an older kvctl refuses the segment instead of restoring half a transaction.
	TxnFormat = 2
	// FlushExtension takes the place of the other extensions in a segment with a change of the kind FLUSH.
	FlushExtension = 3 * Extension

	SegmentTimeLayout = "20060102T150405.000000Z"
)

// SegmentBytes of changes, and at most one set more, make a segment.
const SegmentBytes = 4 << 20

// Segment says where changes are that followed a backup, or another segment.
type Segment struct {
	ID        string `json:"-"` // its object's name, without directory and suffix: they are in the order in which they were written
	Format    int    `json:"format"`
	ClusterID string `json:"cluster_id"`
	ToKey     string `json:"to_key,omitempty"` // as in a Manifest
	// Previous is the id of the segment before; empty where changes may have been lost between the two.
	Previous string `json:"previous,omitempty"`
	// It has every change behind From up to To. What was acknowledged by Until is not behind To.
	From  client.Token `json:"from"`
	To    client.Token `json:"to"`
	Until time.Time    `json:"until"`
	// Packs have messages of type kv.v1.ChangeSet, in an order in which they may be applied.
	Packs []Pack `json:"packs,omitempty"`
	// Largest is as in a Range.
	Largest Sizes `json:"largest,omitzero"`
	// Deadlines says that some of them change a deadline and not the value.
	Deadlines bool `json:"deadlines,omitempty"`
	// TxnAware says that the writer records which changes belong to cross-slot transactions. Release
	// 5cb3364 does not.
	TxnAware bool `json:"txn_aware,omitempty"`
	// Scheduled is as in a Manifest.
	Scheduled bool `json:"scheduled,omitempty"`
	// TimeAgreed, which refers to Until, and Timeline are as in a Manifest.
	TimeAgreed bool `json:"time_agreed,omitempty"`
	Timeline   int  `json:"timeline,omitempty"`
	// Last has the last change of each shard up to To, by which a successor recognizes the history.
	Last []ChangeID `json:"last,omitempty"`
	// Written is the writer's time. Unlike that in the id, it goes back when a clock is corrected.
	Written time.Time `json:"written,omitzero"`
	// Moment is set if the shards in To may be further apart than the clocks. It is then a state that the
	// cluster had, with every write that was acknowledged by Until.
	Moment Position `json:"moment,omitempty"`
	// Site is for a standby. Only a schedule writes it.
	Site *SiteInfo `json:"site,omitempty"`
	// Access is in the first segment with each version of the users and roles. AccessVersion is as in a
	// SiteInfo, for a segment without one.
	Access        *StoredAccess `json:"access,omitempty"`
	AccessVersion uint64        `json:"access_version,omitempty"`

	claimed   time.Time // Until as it is stored, before any correction
	Recorded  Interval  `json:"-"` // the earliest and the latest time at which the clocks say that it was written
	twoClocks bool      // the cluster has dated it, and that interval does not rest on one machine
}

// Write gives the segment its id, which is behind that of the last one.
func (s *Segment) Write(ctx context.Context, to locations.Storage, at time.Time) error {
	data, err := json.Marshal(s)
	if err != nil {
		return err
	}
	s.ID = at.UTC().Format(SegmentTimeLayout) + "-" + Checksum(data)[:SumInName]
	return to.Put(ctx, locations.SegmentPrefix+s.ID+ManifestSuffix, data)
}

// WrittenAt is when a segment was, by its id.
func WrittenAt(segment string) time.Time {
	text, _, _ := strings.Cut(segment, "-")
	t, err := time.Parse(SegmentTimeLayout, text)
	if err != nil {
		return time.Time{}
	}
	return t
}

func LoadSegment(ctx context.Context, from locations.Storage, id string) (*Segment, error) {
	name := locations.SegmentPrefix + id + ManifestSuffix
	data, err := from.Get(ctx, name)
	if err != nil {
		return nil, err
	}
	if !strings.HasSuffix(id, "-"+Checksum(data)[:SumInName]) {
		return nil, &locations.DamagedError{Object: name, What: "is damaged: its contents do not match the checksum in its name"}
	}
	s := &Segment{}
	if err := json.Unmarshal(data, s); err != nil {
		return nil, &locations.DamagedError{Object: name, What: "is not a valid change segment: " + err.Error()}
	}
	if s.Format < SegmentFormat || s.Format > TxnFormat+NamespaceExtension {
		return nil, fmt.Errorf("%s has format %d, but this kvctl supports only formats up to %d: use a newer kvctl", name, s.Format, TxnFormat+NamespaceExtension)
	}
	s.ID, s.claimed = id, s.Until
	return s, nil
}

// LatestMoment returns the latest state of the cluster that the changes up to this segment are known to form.
func (s *Segment) LatestMoment() Position {
	if s.Moment != nil {
		return s.Moment
	}
	return PositionOf(s.To)
}

// HasChangesBetween reports whether the segment may have changes after one position, and up to another.
func (s *Segment) HasChangesBetween(after, upTo Position) bool {
	return len(s.Packs) > 0 && !PositionOf(s.To).UpTo(upTo).Within(PositionOf(s.From).With(after))
}

// Before reports whether a segment has nothing that a backup lacks.
func (s *Segment) Before(m *Manifest) bool {
	return !s.Until.After(m.Time) && (s.Timeline < m.Timeline || PositionOf(s.To).Within(m.Position()))
}

func PacksOf(segments []*Segment) (all []Pack) {
	for _, s := range segments {
		all = append(all, s.Packs...)
	}
	return all
}

// FindLastSegment returns the newest readable segment of a cluster, however old it is, or nil.
func FindLastSegment(ctx context.Context, from locations.Storage, cluster string) (*Segment, error) {
	objects, err := ListOwn(ctx, from, locations.SegmentPrefix)
	if err != nil {
		return nil, err
	}
	return LastSegmentAmong(ctx, from, objects, cluster)
}

// LastSegmentAmong is findLastSegment for a sorted listing, which it reverses.
func LastSegmentAmong(ctx context.Context, from locations.Storage, objects []locations.Object, cluster string) (*Segment, error) {
	slices.Reverse(objects)
	for batch := range slices.Chunk(objects, locations.ObjectsAtOnce) {
		segments := make([]*Segment, len(batch))
		var loading errgroup.Group
		for i, o := range batch {
			loading.Go(func() (err error) {
				segments[i], err = LoadSegment(ctx, from, IDOf(o.Name))
				if locations.IsDamage(err) || errors.Is(err, fs.ErrNotExist) {
					return nil
				}
				return err
			})
		}
		if err := loading.Wait(); err != nil {
			return nil, err
		}
		if i := slices.IndexFunc(segments, func(s *Segment) bool { return s != nil && s.ClusterID == cluster }); i >= 0 {
			segments[i].redate(batch[i].Modified, Latest)
			return segments[i], nil
		}
	}
	return nil, nil
}

// ChangeID identifies a change set without revealing a key.
type ChangeID struct {
	Slot    shardmap.Slot `json:"slot"`
	Version uint64        `json:"version"`
}

func (s *Segment) PackBytes() (total int64) {
	for _, pack := range s.Packs {
		total += pack.Bytes
	}
	return total
}
