package backup

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/ringfort/ringfort/cluster/backup/locations"
)

// Latest is the time of all changes that there are.
var Latest = time.UnixMicro(math.MaxInt64 / 2)

// Past is a cluster as it was at some time: a backup, and the changes that followed it.
type Past struct {
	*Manifest
	At    time.Time
	Until time.Time // how far the steps have every change: where At is Latest, the time that is restored
	// PartialTxns restores every change up to At, even if the rest of its transaction is missing.
	PartialTxns bool
	// Now is the clock by which keys expire; nil for that of the machine.
	Now func() time.Time
	// Fate is set by FindPast and Followed.
	Fate Fate

	Moment  Position // the latest one that the steps reach
	Ceiling Position // unless it is nil, later changes are left out
	Steps   []*Segment
	Floor   Position // the changes up to it were made before At, whatever their versions say
	quotas  *string  // as in a chain; nil for those of the backup
}

// GapError says that nobody knows what there was at a time.
type GapError struct {
	At time.Time
	// Before and After are the nearest times that can be had; zero where there is none.
	Before, After time.Time
	// Cause is the damage that makes the gap, if it is one.
	Cause error
}

func (e *GapError) Error() string {
	var near []string
	for _, t := range []time.Time{e.Before, e.After} {
		if !t.IsZero() {
			near = append(near, t.UTC().Format(time.RFC3339Nano))
		}
	}
	at := "the latest time"
	if e.At != Latest {
		at = e.At.UTC().Format(time.RFC3339Nano)
	}
	text := "the recorded changes up to " + at + " are incomplete"
	if len(near) > 0 {
		text += "; nearest restorable times: " + strings.Join(near, " and ")
	}
	if e.Cause != nil {
		text += ": " + e.Cause.Error()
	}
	return text
}

// Unwrap returns the damage, if there is any.
func (e *GapError) Unwrap() error { return e.Cause }

// FindPast finds what is needed for the cluster of a backup as it was at a time. It starts from the
// newest restorable backup whose changes reach that time.
func FindPast(ctx context.Context, from locations.Storage, of *Manifest, at time.Time) (*Past, error) {
	c, cluster := &Catalog{From: from}, of.ClusterID
	x, err := c.excerpt(ctx, cluster, nil, at)
	if err != nil {
		return nil, err
	}
	if x != nil { // after a failure, other segments may help, or explain it
		if p, err := x.FindPast(ctx, from, cluster, x.withLast().Fate(ctx, from, cluster, at), at); err == nil && p.Manifest == x.base {
			return p, nil
		}
	}
	if err := c.Refresh(ctx); err != nil {
		return nil, err
	}
	h := c.History(cluster)
	return h.FindPast(ctx, from, cluster, h.Fate(ctx, from, cluster, at), at)
}

func (h *History) FindPast(ctx context.Context, from locations.Storage, cluster string, fate Fate, at time.Time) (*Past, error) {
	if !at.Equal(Latest) && at.After(fate.Limit(at)) {
		return nil, &ReplacedError{cluster, fate}
	}
	gap := &GapError{At: at}
	var tried *Manifest
	for _, m := range h.Backups {
		// An earlier backup cannot reach further. Positions show which one is earlier, because the
		// times may be equal or come from different clocks.
		if tried != nil && (m.Timeline < tried.Timeline || m.Position().Within(tried.Position())) {
			break
		}
		if !m.Time.After(at) {
			if err := h.Packs.inspect(ctx, from, m.Packs(), false, nil); err != nil {
				return nil, err
			}
		}
		problem := h.Problem(m)
		switch {
		case m.Time.After(at):
			if problem == nil {
				gap.After = m.Time
			}
		case problem != nil:
			gap.Cause = errors.Join(gap.Cause, problem)
		default:
			q := h.After(m, at)
			if at == Latest && h.complete(q) || !q.Until.Before(at) {
				// A corrupt pack of later changes must not fail the restore, so those are read first.
				later := h.stepsTo(m, q, at)[len(q.Steps):]
				if err := h.Packs.compare(ctx, from, PacksOf(later), func(int) {}); err != nil {
					return nil, err
				}
				return &Past{Manifest: m, At: at, Until: q.Until, Fate: fate, Moment: q.moment, Steps: h.stepsTo(m, q, at), Floor: h.recordedBy(q, at), quotas: q.quotas}, nil
			}
			gap.Before, gap.Cause = q.Until, errors.Join(gap.Cause, h.Survey().damage(m))
			tried = m
		}
	}
	return nil, gap
}

// Followed is a backup with all changes that follow it without a gap, and until when that is. The error is the
// damage that keeps more from being there.
func Followed(ctx context.Context, from locations.Storage, m *Manifest) (p *Past, until time.Time, err error) {
	c := &Catalog{From: from}
	x, err := c.excerpt(ctx, m.ClusterID, m, Latest)
	if err != nil {
		return nil, until, err
	}
	if x != nil && x.Survey().recorded.From(m).Gap == nil { // earlier segments can explain a gap
		return x.Followed(ctx, from, m)
	}
	if err := c.Refresh(ctx); err != nil {
		return nil, until, err
	}
	return c.History(m.ClusterID).Followed(ctx, from, m)
}

func (h *History) Followed(ctx context.Context, from locations.Storage, m *Manifest) (p *Past, until time.Time, err error) {
	q := h.After(m, time.Time{})
	return &Past{Manifest: m, At: Latest, Until: q.Until, Fate: h.Fate(ctx, from, m.ClusterID, Latest), Steps: q.Steps, quotas: q.quotas}, q.Until, h.Survey().damage(m)
}

// Spread returns how far beyond Until a restore of the latest time takes some shards. It exceeds the
// interval between segments if the recording was catching up, or could not reach a shard.
func (p *Past) Spread() time.Duration {
	if p.At != Latest || len(p.Steps) == 0 {
		return 0
	}
	last := p.Steps[len(p.Steps)-1]
	newest := min(int64(PositionOf(last.To).Newest()), last.Recorded.From.UnixMicro())
	return max(0, time.UnixMicro(newest).Sub(p.Until))
}

// LimitToOneMoment leaves out the changes that a standby would not apply yet, because other shards are behind.
func (p *Past) LimitToOneMoment() { p.Ceiling = p.Moment }

// needsAnotherKeyFor reports whether adding a segment would take another decryption key.
func (p *Past) needsAnotherKeyFor(s *Segment) bool {
	return s.ToKey != p.ToKey && !slices.ContainsFunc(p.Steps, func(have *Segment) bool { return have.ToKey == s.ToKey })
}

func (p *Past) packs() []Pack { return append(p.Manifest.Packs(), PacksOf(p.Steps)...) }

// Stored is how many bytes the objects have, and Data how many keys and values.
func (p *Past) Stored() (stored, data int64) {
	for _, pack := range p.packs() {
		stored, data = stored+pack.Stored(), data+pack.Data
	}
	return stored, data
}

// Verify is that of a Manifest, with the changes.
func (p *Past) Verify(ctx context.Context, from locations.Storage, read bool, done func(int)) error {
	return VerifyPacks(ctx, from, p.packs(), read, done)
}

// MissingKey is a public key for which packs are encrypted that keys cannot read; empty where they read all.
func (p *Past) MissingKey(keys Keys) string {
	if p.ToKey != "" && !keys.Open(p.ToKey) {
		return p.ToKey
	}
	for _, s := range p.Steps {
		if s.ToKey != "" && len(s.Packs) > 0 && !keys.Open(s.ToKey) {
			return s.ToKey
		}
	}
	return ""
}

// HasChanges reports whether any recorded changes follow the backup.
func (p *Past) HasChanges() bool { return len(PacksOf(p.Steps)) > 0 }
