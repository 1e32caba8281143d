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
)

const (
	segmentFormat = 1
	segmentPrefix = "changes/"
	segmentTime   = "20060102T150405.000000Z"
	// loadsAtOnce are under way at a time when all segments are looked at.
	loadsAtOnce = 32
	// listTries is how often they are listed while some go before they are read.
	listTries = 10
)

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
	// Deadlines says that some of them change a deadline and not the value.
	Deadlines bool `json:"deadlines,omitempty"`
}

// write gives the segment its id, which is behind that of the last one.
func (s *Segment) write(ctx context.Context, to Storage, at time.Time) error {
	data, err := json.Marshal(s)
	if err != nil {
		return err
	}
	s.ID = at.UTC().Format(segmentTime) + "-" + sum(data)[:sumInName]
	return to.Put(ctx, segmentPrefix+s.ID+manifestSuffix, data)
}

// written is when a segment was, by its id.
func written(segment string) time.Time {
	text, _, _ := strings.Cut(segment, "-")
	t, err := time.Parse(segmentTime, text)
	if err != nil {
		return time.Time{}
	}
	return t
}

func loadSegment(ctx context.Context, from Storage, id string) (*Segment, error) {
	name := segmentPrefix + id + manifestSuffix
	data, err := from.Get(ctx, name)
	if err != nil {
		return nil, err
	}
	if !strings.HasSuffix(id, "-"+sum(data)[:sumInName]) {
		return nil, &DamagedError{name, "is damaged: its bytes have not the sum in its name"}
	}
	s := &Segment{}
	if err := json.Unmarshal(data, s); err != nil {
		return nil, &DamagedError{name, "does not say where changes are: " + err.Error()}
	}
	if s.Format != segmentFormat {
		return nil, fmt.Errorf("%s has format %d, and this kvctl knows %d: use a newer one", name, s.Format, segmentFormat)
	}
	s.ID = id
	return s, nil
}

// history is what a storage has of one cluster.
type history struct {
	backups  []*Manifest // newest first
	segments []*Segment  // oldest first
	damaged  []damagedSegment
}

// damagedSegment may be any cluster's.
type damagedSegment struct {
	written time.Time
	why     *DamagedError
}

// loadHistory reads what there is of a cluster. A damaged backup is passed over: whoever wants it is told.
func loadHistory(ctx context.Context, from Storage, cluster string) (*history, error) {
	h := &history{}
	for m, err := range newestFirst(ctx, from) {
		if bad := (*DamagedError)(nil); errors.As(err, &bad) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if m.ClusterID == cluster {
			h.backups = append(h.backups, m)
		}
	}
	segments, damaged, err := loadSegments(ctx, from)
	h.segments = slices.DeleteFunc(segments, func(s *Segment) bool { return s.ClusterID != cluster })
	h.damaged = damaged
	return h, err
}

// loadSegments reads those of all clusters, oldest first. One that has gone since it was listed may have
// another in its place.
func loadSegments(ctx context.Context, from Storage) (whole []*Segment, damaged []damagedSegment, err error) {
	for try := 1; ; try++ {
		if whole, damaged, err = loadListed(ctx, from); !errors.Is(err, fs.ErrNotExist) || try == listTries {
			return whole, damaged, err
		}
	}
}

func loadListed(ctx context.Context, from Storage) (whole []*Segment, damaged []damagedSegment, err error) {
	objects, err := from.List(ctx, segmentPrefix)
	if err != nil {
		return nil, nil, err
	}
	var ids []string
	for _, o := range objects {
		if id, ok := strings.CutSuffix(strings.TrimPrefix(o.Name, segmentPrefix), manifestSuffix); ok {
			ids = append(ids, id)
		}
	}
	all, bad := make([]*Segment, len(ids)), make([]*DamagedError, len(ids))
	loading, ctx := errgroup.WithContext(ctx)
	loading.SetLimit(loadsAtOnce)
	for i, id := range slices.Backward(ids) { // the newest is the first to be replaced
		loading.Go(func() (err error) {
			if all[i], err = loadSegment(ctx, from, id); errors.As(err, &bad[i]) {
				return nil
			}
			return err
		})
	}
	if err := loading.Wait(); err != nil {
		return nil, nil, err
	}
	for i, id := range ids {
		if bad[i] != nil {
			damaged = append(damaged, damagedSegment{written(id), bad[i]})
		} else {
			whole = append(whole, all[i])
		}
	}
	return whole, damaged, nil
}

// sequel is what follows a backup without a gap.
type sequel struct {
	steps []*Segment
	at    position
	until time.Time
	// gap is the first segment that has changes from behind at only; nil if there is none. missing is the
	// object that would join the two, if there was one.
	gap     *Segment
	missing *DamagedError
}

// after follows the segments behind a backup until one is reached that has everything up to a time, or
// all of them if that is zero. Segments that overlap are as good as others, since each change has a version.
func (h *history) after(m *Manifest, upTo time.Time) sequel {
	q := sequel{at: m.position(), until: m.Time}
	there := make(map[string]bool)
	for _, s := range h.segments {
		there[s.ID] = true
	}
	for _, s := range h.segments {
		if !upTo.IsZero() && !q.until.Before(upTo) {
			break
		}
		if !positionOf(s.From).within(q.at) {
			q.gap = s
			if s.Previous != "" && !there[s.Previous] && !h.begins(s) {
				q.missing = &DamagedError{segmentPrefix + s.Previous + manifestSuffix, "is missing or damaged"}
			}
			break
		}
		if to := positionOf(s.To); !to.within(q.at) {
			q.steps, q.at = append(q.steps, s), q.at.with(to)
		}
		if s.Until.After(q.until) {
			q.until = s.Until
		}
	}
	return q
}

// damage is what of the segments behind a backup is not as it was written.
func (h *history) damage(m *Manifest, q sequel) error {
	var all []error
	if q.missing != nil {
		all = append(all, q.missing)
	}
	for _, d := range h.damaged {
		if !d.written.Before(m.Time) {
			all = append(all, d.why)
		}
	}
	return errors.Join(all...)
}

// before reports whether a segment has nothing that a backup lacks.
func (s *Segment) before(m *Manifest) bool {
	return !s.Until.After(m.Time) && positionOf(s.To).within(m.position())
}

// begins reports whether a segment is the first that some backup needs: Prune may have removed those before.
func (h *history) begins(s *Segment) bool {
	return slices.ContainsFunc(h.backups, func(m *Manifest) bool { return !s.before(m) && positionOf(s.From).within(m.position()) })
}

// needed reports whether a segment is, of some backups (newest first) of which a part goes: a backup needs those
// from its own moment up to that of the next one.
func needed(s *Segment, backups, gone []*Manifest) bool {
	next := (*Manifest)(nil)
	for _, m := range backups {
		if m.ClusterID != s.ClusterID {
			continue
		}
		if !slices.Contains(gone, m) && !s.before(m) && (next == nil || positionOf(s.From).within(next.position())) {
			return true
		}
		next = m
	}
	return next == nil // the first backup is being made
}
