package standby

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/internal/clock"
)

// This file has a standby's checks of the cluster that it follows, and of its location.

const (
	lookEvery  = 30 * time.Second
	probeEvery = 10 * time.Minute
)

// withSource makes a brief use of the location.
func (t *task) withSource(ctx context.Context, use func(context.Context, *backup.Arbiter) error) error {
	ctx, cancel := context.WithTimeout(ctx, lostAfter)
	defer cancel()
	from, _, err := t.o.OpenSource(t.Location)
	if err != nil {
		return err
	}
	return use(ctx, &backup.Arbiter{Location: from, Cluster: t.site.Source})
}

func (t *task) standing(ctx context.Context) (s backup.Standing, err error) {
	err = t.withSource(ctx, func(ctx context.Context, a *backup.Arbiter) (err error) {
		s, err = a.Read(ctx)
		return err
	})
	t.noteSchedules(s.Schedules())
	t.Shared = t.Shared || s.Acknowledges(t.probeID())
	return s, err
}

// noteSchedules demands another acknowledgment for a new schedule. The primary may have moved to a location
// that is now replicated into this one.
func (p *progress) noteSchedules(found []string) {
	i := slices.IndexFunc(found, func(id string) bool { return !slices.Contains(p.Schedules, id) })
	if i < 0 {
		return
	}
	if len(p.Schedules) > 0 {
		p.ProbeSuffix = "-" + found[i]
		p.Shared = false
	}
	p.Schedules = found
}

func (t *task) probeID() string { return t.o.Map().ClusterID() + t.ProbeSuffix }

const notShared = "the primary has not acknowledged a write of the standby, so the location may be a one-way copy"

// unacknowledged is false if the primary is too old to tell.
func (p *progress) unacknowledged() bool { return p.Cursor.Site.Acknowledges && !p.Shared }

// limitation returns why the location cannot decide between the sites, or an empty string.
func (p *progress) limitation() string {
	if p.unacknowledged() {
		return cmp.Or(p.Limitation, notShared)
	}
	return p.Limitation
}

// awaitAcknowledgment gives a running primary the time to answer a new probe.
func (t *task) awaitAcknowledgment(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, answerTime+time.Second)
	defer cancel()
	for t.arbitrated() && t.unacknowledged() && clock.Sleep(ctx, pollEvery) == nil {
		_, _ = t.standing(ctx) // after a failure, the status has the warning
	}
}

// probe updates t.Limitation, unless the location is unreachable.
func (t *task) probe(ctx context.Context) error {
	return t.withSource(ctx, func(ctx context.Context, a *backup.Arbiter) error {
		limitation, err := a.Probe(ctx, t.probeID())
		if err == nil {
			t.Limitation, t.probedAt = limitation, time.Now()
		}
		return err
	})
}

// checkSource fails if a standby was promoted, after which the source would only seem idle. It ignores an
// outage, which reading the changes reports.
func (t *task) checkSource(ctx context.Context) error {
	if time.Since(t.lookedAt) < lookEvery && t.Cursor.Fate().Successor == "" {
		return nil
	}
	probe := t.probeID()
	switch s, _ := t.standing(ctx); s.Successor {
	case "":
	case t.o.Map().ClusterID():
		return conflict("a promotion of this cluster has replaced the primary, but was interrupted or got no acknowledgment: repeat kvctl standby promote")
	default:
		return conflict("cluster %s has replaced the primary: run kvctl standby reload --from with that cluster's location", s.Successor)
	}
	t.lookedAt = time.Now()
	if t.limitation() != "" || time.Since(t.probedAt) >= probeEvery {
		_ = t.probe(ctx) // the next look repeats it
	}
	if t.probeID() != probe { // a schedule that was set again here must not cause a warning
		t.awaitAcknowledgment(ctx)
	}
	return nil
}

// errEnded is a reason against a promotion, because the silence of that primary means nothing.
var errEnded = conflict("the primary has removed or moved its continuous backup schedule, and may still be serving")
