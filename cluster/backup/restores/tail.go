package restores

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// maxHeld bounds the stored size of a Cursor and an Advance, which can have twice as many segments.
	maxHeld = 20_000
	// leadTolerance exceeds the usual delay of a segment.
	leadTolerance = 10 * time.Second
)

// Cursor is a state of a cluster within its recording. It divides no transaction. Its JSON form is stored.
type Cursor struct {
	Cluster  string `json:"cluster"`
	Timeline int    `json:"timeline"`
	// Applied is the state. It has every write that was acknowledged by Until.
	Applied backup.Position `json:"applied"`
	Until   time.Time       `json:"until"`
	// Read and Recorded are the same for the segments up to Last.
	Read     backup.Position `json:"read"`
	Recorded time.Time       `json:"recorded"`
	Last     string          `json:"last"`
	// Moment is as in a Segment, for Read.
	Moment backup.Position `json:"moment,omitempty"`
	// Held are the segments with changes that wait for the rest of a transaction, or for other shards.
	Held []string        `json:"held,omitempty"`
	Site backup.SiteInfo `json:"site"`
	// Manual says that no schedule has written the last segment, so the users and roles may be outdated.
	Manual bool `json:"manual,omitempty"`
	// Lead is how far the cluster's versions can be ahead of the reader's clock.
	Lead time.Duration `json:"lead_ns"`
}

// Newest returns the highest version that is known.
func (c *Cursor) Newest() uint64 { return c.Read.Newest() }

func (c *Cursor) moment() backup.Position {
	if c.Moment != nil {
		return c.Moment
	}
	return c.Read
}

// Withheld returns how much further than the state some shards are recorded, while others are behind.
func (c *Cursor) Withheld() time.Duration {
	if c.Moment == nil || len(c.Held) == 0 {
		return 0
	}
	return max(0, backup.MinTime(backup.VersionTime(c.Newest()), backup.WrittenAt(c.Last)).Sub(c.Until))
}

// Final reports whether the state has every write of a demoted cluster.
func (c *Cursor) Final() bool { return c.Site.Final && len(c.Held) == 0 }

// Advance leads from one cursor to the next. Its JSON form is stored.
type Advance struct {
	To       Cursor   `json:"to"`
	Segments []string `json:"segments"` // with changes to apply

	Access *adminv1.AccessTable `json:"-"` // nil unless the users or roles have changed
	More   bool                 `json:"-"` // the location has further segments
}

// ErrNotRecorded means that a location has no recording that a standby could follow.
var ErrNotRecorded = errors.New("no continuous backup schedule with support for a standby has written to the location")

// ErrKeyMissing means that a Tail cannot decrypt a segment.
var ErrKeyMissing = errors.New("the private key is missing")

// Tail reads a recording while it grows. It never writes. It is not safe for concurrent use.
type Tail struct {
	files   *tailFiles
	changes *changeReader
	keys    backup.Keys
	idleAt  time.Time // when Next last reached the end
}

// NewTail returns a reader of a location.
func NewTail(from locations.Storage, keys backup.Keys) *Tail {
	return &Tail{files: &tailFiles{Storage: from, segments: make(map[string]*backup.Segment)}, changes: &changeReader{from: from, keys: keys}, keys: keys}
}

// Begin returns the cursor of a backup, provided that the recording continues from it.
func (t *Tail) Begin(ctx context.Context, m *backup.Manifest, now time.Time) (Cursor, error) {
	first := Cursor{
		Cluster: m.ClusterID, Timeline: m.Timeline, Applied: m.Position(), Read: m.Position(), Until: m.Time, Recorded: m.Time,
		Last: backup.MinTime(m.Time, now).Add(-backup.SegmentMargin).UTC().Format(backup.SegmentTimeLayout), Site: backup.SiteInfo{Settings: backup.WithKeys(m.Settings, m.ToKey)},
	}
	for c := first; ; {
		a, err := t.Next(ctx, c, now, true)
		if err != nil {
			return first, err
		}
		if a != nil {
			c = a.To
		}
		described, ended := c.Site.Every != 0, a == nil || !a.More
		if described && (ended || !c.Read.Within(first.Read)) {
			first.Site.Acknowledges = c.Site.Acknowledges
			first.Site.Lease = c.Site.Lease
			return first, nil
		}
		if ended {
			return first, ErrNotRecorded
		}
	}
}

// Next returns the advance over some new segments, or nil if there are none. Its files are checked and,
// as far as they fit, kept in memory. Unless eager is set, it may wait for an advance that is worth its cost,
// and may miss a segment for two intervals.
func (t *Tail) Next(ctx context.Context, c Cursor, now time.Time, eager bool) (*Advance, error) {
	if len(c.Held) > maxHeld {
		return nil, fmt.Errorf("the changes of the last %d segments cannot be applied, because a shard of the primary was unavailable", len(c.Held))
	}
	found, err := t.files.poll(ctx, &c, now, eager)
	if err != nil {
		return nil, err
	}
	// While a shard of the primary is down, each advance would read a growing backlog again.
	stalled := !slices.ContainsFunc(found.segments, func(s *backup.Segment) bool { return s.Until.After(c.Recorded) })
	if stalled && len(c.Held) > tailBatch && !found.more && !eager {
		return nil, nil
	}
	a := &Advance{To: c, Segments: slices.Clone(c.Held), More: found.more}
	held, err := t.files.loadAll(ctx, c.Held)
	if err != nil {
		return nil, err
	}
	obstacle := t.acceptAll(a, found, t.check(ctx, &c, held, found.segments), now)
	if obstacle != nil {
		t.files.listed, a.More = nil, true
		if t.files.hinted { // a segment of another writer may lead past it
			return t.Next(ctx, c, now, true)
		}
	}
	if !a.More {
		t.idleAt = now
	}
	if a.To.Last == c.Last && a.To.Read.Within(c.Read) {
		return nil, obstacle
	}
	return a, t.holdBack(ctx, &c, a)
}

// check fetches the packs that a cursor has not read, and returns an error or nil for each segment. They
// replace the applied ones in memory, so that an advance can end without the location.
func (t *Tail) check(ctx context.Context, c *Cursor, held, segments []*backup.Segment) []error {
	unread := slices.DeleteFunc(slices.Clone(segments), func(s *backup.Segment) bool { return backup.PositionOf(s.To).Within(c.Read) })
	t.changes.keepOnly(slices.Concat(held, unread))
	errs := make([]error, len(segments))
	for f := range t.changes.fetch(ctx, unread) {
		errs[slices.Index(segments, f.Segment)] = f.err
	}
	return errs
}

// Ping makes one small request, which shows whether the location is reachable.
func (t *Tail) Ping(ctx context.Context, c *Cursor) error {
	if _, err := t.files.Get(ctx, locations.SegmentPrefix+c.Last+backup.ManifestSuffix); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// acceptAll extends an advance as far as possible, and returns what has stopped it. Segments may overlap,
// so a later one can make up for one that is unusable.
func (t *Tail) acceptAll(a *Advance, found polled, unreadable []error, now time.Time) (obstacle error) {
	var blocked *backup.Segment
	for i, s := range found.segments {
		if err := t.accept(a, s, unreadable[i], now); err != nil {
			if blocked == nil {
				blocked, obstacle = s, err
			}
			continue
		}
		if blocked == nil || blocked.Timeline == a.To.Timeline && backup.PositionOf(blocked.To).Within(a.To.Read) {
			blocked, obstacle = nil, nil
			a.To.Last = max(a.To.Last, s.ID)
		}
	}
	if found.damagedID > a.To.Last {
		return found.damage
	}
	return obstacle
}

// accept adds a segment to an advance, or leaves that unchanged and says why.
func (t *Tail) accept(a *Advance, s *backup.Segment, unreadable error, now time.Time) error {
	c, to := &a.To, backup.PositionOf(s.To)
	adds := !to.Within(c.Read)
	switch {
	case s.Timeline < c.Timeline:
		return nil
	case s.Timeline > c.Timeline, adds && !backup.PositionOf(s.From).Within(c.Read):
		return c.gapBefore(s)
	case adds && unreadable != nil:
		return unreadable
	case s.ToKey != "" && (adds || s.Access != nil && s.Until.After(c.Recorded)) && !t.keys.Open(s.ToKey):
		return fmt.Errorf("the changes are encrypted for %s, and %w", backup.DescribeKeys(s.ToKey), ErrKeyMissing)
	}
	if err := t.acceptSite(a, s); err != nil {
		return err
	}
	if s.ID > c.Last && (c.Read.Within(to) || s.Until.After(c.Recorded)) {
		c.Recorded = s.Until
	}
	if adds && len(s.Packs) > 0 {
		a.Segments = append(a.Segments, s.ID)
	}
	c.Moment, c.Read = c.moment().With(s.LatestMoment()).Compact(), c.Read.With(to).Compact()
	if c.Read.Within(c.Moment) {
		c.Moment = nil
	}
	// A late read underestimates the lead, so only new changes that are read at once can show that a clock
	// has been corrected.
	prompt := adds && len(s.Packs) > 0 && now.Sub(t.idleAt).Abs() < 2*backup.ClocksApart
	if lead := leadOf(s, now); lead > c.Lead || prompt && lead < c.Lead-leadTolerance {
		c.Lead = lead
	}
	return nil
}

// leadOf returns how far the versions of a segment's cluster are at least ahead of a clock.
func leadOf(s *backup.Segment, now time.Time) time.Duration {
	newest := backup.VersionTime(backup.PositionOf(s.To).Newest())
	if !s.TimeAgreed {
		return max(0, newest.Sub(now))
	}
	return max(0, newest.Sub(s.Written)) + max(0, s.Written.Sub(now))
}

func (c *Cursor) gapBefore(s *backup.Segment) error {
	cause := "the primary has lost changes"
	if s.Previous != "" && s.Timeline == c.Timeline {
		cause = locations.SegmentPrefix + s.Previous + backup.ManifestSuffix + " is missing or was pruned"
	}
	return fmt.Errorf("the recording has a gap after %s, because %s", c.Recorded.UTC().Format(time.RFC3339), cause)
}

// acceptSite takes what is newer in a segment's description of its cluster.
func (t *Tail) acceptSite(a *Advance, s *backup.Segment) error {
	have, newest := &a.To.Site, s.ID > a.To.Last
	if s.Site == nil {
		if newest {
			have.Final, have.Ended, a.To.Manual = false, false, true
		}
		return nil
	}
	if s.Site.AccessVersion > have.AccessVersion {
		switch {
		case s.Access == nil && have.AccessVersion != 0: // a revocation must not be skipped
			return a.To.gapBefore(s)
		case s.Access == nil, s.ToKey != "" && !t.keys.Open(s.ToKey): // the table is older than the backup's
			a.Access = nil
		default:
			table, err := (&backup.Manifest{ID: s.ID, ToKey: s.ToKey, Access: s.Access}).ReadAccess(t.keys)
			if err != nil {
				return err
			}
			a.Access = table
		}
		have.AccessVersion = s.Site.AccessVersion
	}
	// A demotion is trusted while the lag is low, so each segment that can lower the lag must repeat it (SB5).
	if newest || s.Site.Epoch > have.Epoch {
		have.Final = s.Site.Final && s.Site.Epoch >= have.Epoch
		have.Epoch = max(have.Epoch, s.Site.Epoch)
	}
	if newest {
		have.Settings, have.Every, a.To.Manual = backup.WithKeys(s.Site.Settings, s.ToKey), s.Site.Every, false
		have.Acknowledges = s.Site.Acknowledges
		have.ListsNewest = s.Site.ListsNewest
		have.Lease = s.Site.Lease
		have.Competes, have.Restore, have.Ended, have.Successor = s.Site.Competes, s.Site.Restore, s.Site.Ended, s.Site.Successor
	}
	return nil
}

// holdBack limits an advance to one moment of the cluster (SB8), and to whole transactions (SB2).
func (t *Tail) holdBack(ctx context.Context, from *Cursor, a *Advance) error {
	to := &a.To
	unapplied, err := t.files.loadAll(ctx, a.Segments)
	if err != nil {
		return err
	}
	to.Applied, to.Until, to.Held, a.Segments = to.moment(), to.Recorded, nil, nil
	steps := slices.DeleteFunc(slices.Clone(unapplied), func(s *backup.Segment) bool { return !s.HasChangesBetween(from.Applied, to.Applied) })
	t.changes.keepOnly(steps)
	for f := range t.changes.fetch(ctx, steps) { // a held pack may have been lost since it was checked
		if f.err != nil {
			return f.err
		}
		a.Segments = append(a.Segments, f.ID)
	}
	if slices.ContainsFunc(steps, hasTxns) {
		if err := t.keepTxnsWhole(ctx, from, to, steps); err != nil {
			return err
		}
	}
	for _, s := range unapplied {
		if s.HasChangesBetween(to.Applied, to.Read) {
			to.Held = append(to.Held, s.ID)
		}
	}
	return nil
}

// keepTxnsWhole lowers a cursor as a restore of its state would.
func (t *Tail) keepTxnsWhole(ctx context.Context, from, to *Cursor, steps []*backup.Segment) error {
	past := &backup.Past{Manifest: &backup.Manifest{}, At: backup.Latest, Steps: steps, Ceiling: to.Applied}
	for _, s := range from.Applied {
		past.Ranges = append(past.Ranges, backup.Range{From: s.From, To: s.To, Version: s.Version})
	}
	limits, _, err := (&restoring{changes: t.changes}).wholeTxns(ctx, past, keptBytes)
	if err != nil {
		return err
	}
	applied := make(backup.Position, shardmap.Slots)
	for slot := range uint32(shardmap.Slots) {
		applied[slot] = backup.Span{From: slot, To: slot + 1, Version: limits[slot]}
		if limits[slot] < past.Ceiling.At(slot) {
			to.Until = backup.MinTime(to.Until, backup.VersionTime(limits[slot]).Add(-to.Lead-backup.ClocksApart))
		}
	}
	to.Applied = slices.Clone(applied.Compact())
	if !past.Ceiling.Within(to.Applied) {
		to.Until = lastUntilWithin(steps, to.Applied, maxTimeOf(to.Until, from.Until))
	}
	return nil
}

func maxTimeOf(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

// lastUntilWithin raises a time to that of the segments which a position covers.
func lastUntilWithin(segments []*backup.Segment, p backup.Position, until time.Time) time.Time {
	for _, s := range segments {
		if backup.PositionOf(s.To).Within(p) {
			until = maxTimeOf(until, s.Until)
		}
	}
	return until
}

// SlotChange is a change with its slot and version.
type SlotChange struct {
	*kvv1.Change
	Slot    shardmap.Slot
	Version uint64
}

// Changes calls apply for each segment of an advance that has new changes, by slot and version. They
// depend only on the stored cursors and files.
func (t *Tail) Changes(ctx context.Context, from *Cursor, a *Advance, apply func([]SlotChange) error) error {
	steps, err := t.files.loadAll(ctx, a.Segments)
	if err != nil {
		return err
	}
	seen := from.Applied
	for s := range t.changes.fetch(ctx, steps) {
		var changes []SlotChange
		collect := func(set *kvv1.ChangeSet) error {
			for _, c := range set.GetChanges() {
				slot := shardmap.SlotOf(c.GetKey())
				if set.Version > seen.At(uint32(slot)) && set.Version <= a.To.Applied.At(uint32(slot)) {
					changes = append(changes, SlotChange{c, slot, set.Version})
				}
			}
			return nil
		}
		if err := t.changes.decode(s, collect); err != nil {
			return err
		}
		slices.SortStableFunc(changes, func(a, b SlotChange) int { return cmp.Compare(a.Slot, b.Slot) })
		if len(changes) > 0 {
			if err := apply(changes); err != nil {
				return err
			}
		}
		seen = seen.With(backup.PositionOf(s.To))
	}
	return nil
}

// Covers reports whether the state has every write of a backup.
func (c *Cursor) Covers(m *backup.Manifest) bool {
	return m.ClusterID == c.Cluster && m.Timeline <= c.Timeline && m.Position().Within(c.Applied)
}

// NewerBackup returns the ID of the newest backup if that has writes beyond a cursor, and otherwise "".
func (c *Cursor) NewerBackup(ctx context.Context, from locations.Storage) (string, error) {
	earlier, err := backup.FindPrecedent(ctx, from, c.Cluster, backup.Latest)
	if m := earlier.Newest; m != nil && !c.Covers(m) {
		return m.ID, nil
	}
	return "", err
}

// Fate returns that of the cursor's cluster.
func (c *Cursor) Fate() backup.Fate {
	if c.Final() {
		return c.Site.Fate(backup.Interval{From: backup.Latest, To: backup.Latest})
	}
	return c.Site.Fate(backup.Interval{From: c.Until, To: c.Until.Add(2 * backup.ClocksApart)})
}
