package standby

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/backup/backupjob"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// loadStreams bounds the memory of the load, because each stream holds a pack.
	loadStreams = 16
	// readTimeout turns a hung file system into a failure. It allows for a backlog on a slow link.
	readTimeout = 10 * time.Minute
)

// sourceError is a failure to read further. It has left the data whole.
type sourceError struct{ error }

func (e sourceError) Unwrap() error { return e.error }

var errProgressLost = conflict("a repair of the system shard has lost the progress of the standby")

var errUnreachable = errors.New("the location cannot be read")

// follow is one poll of a standby.
func (t *task) follow(ctx context.Context) error {
	began, last := time.Now(), t.Cursor.Last
	lookedAt := t.lookedAt
	err := t.checkSource(ctx)
	if err == nil && t.lookedAt != lookedAt { // most polls find no segment, and would lose the result of the look
		err = t.save(ctx)
	}
	if err == nil {
		err = t.catchUp(ctx, false)
	}
	if err == nil && t.Cursor.Fate().Ended {
		err = errEnded
	}
	t.nextPoll = t.cadence.polled(began, t.Cursor.Last != last, t.Cursor.Site.Every)
	return t.report(ctx, err)
}

// applyRest is catchUp for a promotion. It retries for as long as it gets further, so that a slow or failed
// request does not cost the backlog.
func (t *task) applyRest(ctx context.Context) error {
	if t.Location == "" {
		return errProgressLost
	}
	var failingSince time.Time
	for timeout := noticeTimeout; ; timeout = lostAfter {
		last, err := t.Cursor.Last, t.ping(ctx, timeout)
		if err == nil {
			err = t.catchUp(ctx, true)
		}
		if failingSince.IsZero() || t.Cursor.Last != last {
			failingSince = time.Now()
		}
		if _, reading := errors.AsType[sourceError](err); !reading || time.Since(failingSince) >= noticeTimeout || clock.Sleep(ctx, pollEvery) != nil {
			return err
		}
	}
}

func (t *task) ping(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := t.openTail()
	if err == nil {
		err = t.tail.Ping(ctx, &t.Cursor)
	}
	if err != nil {
		return sourceError{fmt.Errorf("%w: %w", errUnreachable, err)}
	}
	return nil
}

// catchUp applies what the location has now.
func (t *task) catchUp(ctx context.Context, eager bool) error {
	if t.Location == "" {
		return errProgressLost
	}
	if t.Round == 0 {
		if err := t.load(ctx); err != nil {
			return fmt.Errorf("load backup %s: %w", t.Backup, err)
		}
	}
	if err := t.applyPending(ctx); err != nil {
		return err
	}
	for {
		a, err := t.next(ctx, eager)
		if a == nil || err != nil {
			return err
		}
		if err := t.advance(ctx, a); err != nil || !a.More {
			return err
		}
	}
}

func (t *task) openTail() error {
	if t.tail != nil {
		return nil
	}
	from, keys, err := t.o.OpenSource(t.Location)
	if err == nil {
		t.tail = restores.NewTail(from, keys)
	}
	return err
}

func (t *task) next(ctx context.Context, eager bool) (a *restores.Advance, err error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	if err = t.openTail(); err == nil {
		a, err = t.tail.Next(ctx, t.Cursor, t.now(), eager)
	}
	if errors.Is(err, restores.ErrKeyMissing) {
		t.tail = nil // the next attempt reads the file again
		err = fmt.Errorf("%w: add it to the file in %s", err, backupjob.EnvKeyFile)
	}
	if err != nil {
		return nil, sourceError{err}
	}
	return a, nil
}

// advance stores an advance, and then applies it.
func (t *task) advance(ctx context.Context, a *restores.Advance) error {
	if a.Access != nil {
		if err := t.setAccess(ctx, a.Access); err != nil {
			return err
		}
	}
	// A counter would reuse its numbers if a repair turned the system shard back.
	t.Pending, t.PendingRound = a, max(t.Round+1, uint64(t.now().UnixMicro()))
	if len(a.Segments) > 0 {
		if err := t.save(ctx); err != nil {
			return err
		}
	}
	return t.applyPending(ctx)
}

func (t *task) applyPending(ctx context.Context) error {
	a := t.Pending
	if a == nil {
		return nil
	}
	if err := t.openTail(); err != nil {
		return err
	}
	round := state.Round{Number: t.PendingRound, Previous: t.Round, Floor: a.To.Newest()}
	err := t.tail.Changes(ctx, &t.Cursor, a, func(changes []restores.SlotChange) error {
		err := t.shards.replay(ctx, round, shardsAtOnce, func(s *sender) error { return s.addChanges(ctx, changes) })
		round.Previous, round.Number = round.Number, round.Number+1
		return err
	})
	if err != nil {
		if !errors.Is(err, kverr.Unavailable) && ctx.Err() == nil {
			t.tail = nil // this node may lack a key
		}
		return fmt.Errorf("the last changes are only partly applied: %w", err)
	}
	if !a.To.Until.Equal(t.Cursor.Until) {
		t.AdvancedAt = t.now()
	}
	t.Round, t.Cursor, t.Pending, t.PendingRound = round.Previous, a.To, nil, 0
	t.Problem, t.failingSince = "", time.Time{}
	return t.save(ctx)
}

// base is the backup from which a standby starts.
type base struct {
	*backup.Manifest
	from   locations.Storage
	keys   backup.Keys
	access *adminv1.AccessTable
}

func (o *Options) openBase(ctx context.Context, location, id string) (b base, err error) {
	if b.from, b.keys, err = o.OpenSource(location); err != nil {
		return b, err
	}
	if b.Manifest, err = backup.Load(ctx, b.from, id); err != nil {
		return b, err
	}
	if key := (&backup.Past{Manifest: b.Manifest}).MissingKey(b.keys); key != "" {
		return b, fmt.Errorf("the backup is encrypted for %s: set %s on all nodes to a file with the private key", backup.DescribeKeys(key), backupjob.EnvKeyFile)
	}
	if b.access, err = b.ReadAccess(b.keys); err != nil {
		return b, err
	}
	return b, o.checkAccess(b.access)
}

// load applies the backup, with the keys that have expired since. Each shard knows where to resume.
func (t *task) load(ctx context.Context) error {
	b, err := t.o.openBase(ctx, t.Location, t.Backup)
	if err == nil && !t.Prepared {
		err = t.prepare(ctx, b.access)
	}
	if err != nil {
		return err
	}
	t.loadedSlots.Store(0)
	// A load can take hours, so its first progress ends an earlier failure.
	progressed := sync.OnceValue(func() error { return t.report(ctx, nil) })
	round := state.Round{Number: t.Cleared + 1, Previous: t.Cleared, Floor: t.Cursor.Newest()}
	err = t.shards.replay(ctx, round, loadStreams, func(s *sender) error {
		s.finished = &t.loadedSlots
		if err := s.send(ctx, s.at); err != nil || s.at.Slot >= s.end {
			return err
		}
		began := s.at
		return b.EachRecord(ctx, b.from, b.keys, shardmap.Arc{From: s.at.Slot, To: s.end}, func(r *adminv1.CutRecord) error {
			if err := s.addRecord(ctx, r); err != nil || s.at == began {
				return err
			}
			return progressed()
		})
	})
	if err != nil {
		return err
	}
	t.Round, t.Problem = round.Number, ""
	return t.save(ctx)
}

func (t *task) prepare(ctx context.Context, table *adminv1.AccessTable) error {
	if err := t.shards.switchAll(ctx, state.SiteSwitch{Mode: state.Standby, Epoch: t.site.Epoch}); err != nil {
		return err
	}
	if err := t.ensureEmpty(ctx); err != nil {
		return err
	}
	if err := t.setAccess(ctx, table); err != nil {
		return err
	}
	t.Prepared = true
	return t.save(ctx)
}

func (t *task) ensureEmpty(ctx context.Context) error {
	if t.Cleared != 0 {
		return t.shards.clear(ctx, t.Cleared)
	}
	err := t.shards.requireEmpty(ctx)
	if errors.Is(err, kverr.Conflict) { // a client has written since the first check, and keeps its data
		t.site.Source = ""
		return errors.Join(err, t.setRole(ctx, shardmap.Primary))
	}
	return err
}

// report stores a lasting failure, or its end, for the status. It returns the failure.
func (t *task) report(ctx context.Context, failure error) error {
	problem := ""
	switch {
	case ctx.Err() != nil:
		return nil
	case failure == nil:
		t.failingSince = time.Time{}
	case t.failingSince.IsZero():
		t.failingSince = time.Now()
		return failure
	case time.Since(t.failingSince) < reportAfter:
		return failure
	default:
		problem = summary(failure)
	}
	if problem == t.Problem {
		return failure
	}
	if t.Problem == "" {
		t.o.Logger.Warn("the standby has stopped following, and keeps retrying", "error", problem)
	}
	t.Problem = problem
	return errors.Join(failure, t.save(ctx))
}

// summary shortens an error, which may name thousands of packs, to one valid line.
func summary(err error) string {
	return fmt.Sprintf("%.600s", strings.Join(strings.Fields(strings.ToValidUTF8(err.Error(), "?")), " "))
}
