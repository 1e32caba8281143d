package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/ringfort/ringfort/cluster/backup/locations"
)

// Fate is what has happened to a recorded cluster. The zero value is a cluster that was serving.
// Promotions, restores and listings all go by it.
type Fate struct {
	// Restoring is the backup of which the cluster had only a part, in the state that was asked about.
	Restoring string
	// Ended says that the recording was stopped on purpose, so the cluster may have later writes.
	Ended bool
	// Successor is the cluster that has replaced this one. ReplacedAt is zero if the time is unknown.
	Successor  string
	ReplacedAt time.Time
	// Unknown is why the location could not tell whether there is a successor.
	Unknown error
}

// RestorePeriod is the time of a full restore into a recorded cluster. Segments carry it instead of a flag,
// because they may be written long after their changes.
type RestorePeriod struct {
	Backup string    `json:"backup"`
	From   time.Time `json:"from"`
	To     time.Time `json:"to,omitzero"` // zero while it is unfinished
}

// Fate describes a state that has all writes until state.From, and none from after state.To.
func (i *SiteInfo) Fate(state Interval) Fate {
	f := Fate{Ended: i.Ended, Successor: i.Successor}
	if r := i.Restore; r != nil && !r.From.After(state.To) && (r.To.IsZero() || r.To.After(state.From)) {
		f.Restoring = r.Backup
	}
	return f
}

// ReadFates returns the warnings about the latest state of each cluster. Later entries allow for its fate.
func (c *Catalog) ReadFates(ctx context.Context) (warnings []string) {
	c.fates = make(map[string]Fate)
	for _, cluster := range c.Clusters() {
		c.fates[cluster] = c.History(cluster).Fate(ctx, c.From, cluster, Latest)
		warnings = append(warnings, c.fates[cluster].Warnings(cluster)...)
	}
	return warnings
}

// Fate returns what ReadFates has found for a cluster.
func (c *Catalog) Fate(cluster string) Fate { return c.fates[cluster] }

// FateOf returns the fate of a backup's cluster, as far as that is known without its recorded changes.
func FateOf(ctx context.Context, from locations.Storage, m *Manifest) Fate {
	return new(History).Fate(ctx, from, m.ClusterID, m.Time)
}

func (h *History) Fate(ctx context.Context, from locations.Storage, cluster string, at time.Time) (f Fate) {
	state := Interval{at, at}
	if last := h.LastSegment(); last != nil && last.Site != nil {
		if at.Equal(Latest) && !last.Site.Final {
			state.From = last.Until
		}
		f = last.Site.Fate(state)
		f.Ended = f.Ended && at.Equal(Latest) && !slices.ContainsFunc(h.Backups, func(m *Manifest) bool { return m.Time.After(last.Written) })
	}
	newer := Latest
	for _, s := range slices.Backward(h.Segments) {
		if s.Site == nil {
			continue
		}
		// Only the newest description of each restore has its end.
		if r := s.Site.Restore; r != nil && r.From.Before(newer) {
			newer, f.Restoring = r.From, cmp.Or(f.Restoring, s.Site.Fate(state).Restoring)
		}
		if f.Successor != "" && s.Site.Successor == f.Successor {
			f.ReplacedAt = s.Until
		}
	}
	switch n, err := readNotice(ctx, from, cluster); {
	case err == nil:
		f.Successor, f.ReplacedAt = n.Successor, cmp.Or(n.Time, f.ReplacedAt)
	case !errors.Is(err, fs.ErrNotExist):
		f.Unknown = err
	}
	return f
}

// Limit lowers a time to the last one at which the cluster was the primary.
func (f Fate) Limit(t time.Time) time.Time {
	if f.ReplacedAt.IsZero() {
		return t
	}
	return MinTime(t, f.ReplacedAt)
}

// Warnings says why the recorded data is not what an operator may take it for.
func (f Fate) Warnings(cluster string) (all []string) {
	switch {
	case f.Successor != "":
		all = append(all, (&ReplacedError{cluster, f}).Error())
	case f.Ended:
		all = append(all, "the recording of cluster "+cluster+" was ended by a change of its backup schedule, and lacks any later writes")
	}
	if f.Restoring != "" {
		all = append(all, "cluster "+cluster+" had an unfinished restore of backup "+f.Restoring+", so its data is incomplete")
	}
	if f.Unknown != nil {
		all = append(all, fmt.Sprintf("cannot tell whether cluster %s has been replaced by a standby: %v", cluster, f.Unknown))
	}
	return all
}

// ReplacedError means that a time belongs to the successor of a cluster.
type ReplacedError struct {
	Cluster string
	Fate    Fate
}

func (e *ReplacedError) Error() string {
	when := ""
	if !e.Fate.ReplacedAt.IsZero() {
		when = " at " + e.Fate.ReplacedAt.UTC().Format(time.RFC3339)
	}
	return fmt.Sprintf("cluster %s was replaced by cluster %s%s, and this location has none of that cluster's writes", e.Cluster, e.Fate.Successor, when)
}
