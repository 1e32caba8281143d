package recording

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/klauspost/compress/zstd"
	"google.golang.org/protobuf/encoding/protodelim"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/writing"
	"github.com/ringfort/ringfort/cluster/collectionclient"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// FinishWithin bounds how long the last changes are waited for at the end.
	FinishWithin = 10 * time.Second
	// TryAgain is the pause after a failure that will pass.
	TryAgain = 5 * time.Second
	// markBusyEvery is how often a recording that fills segments looks for a mark, whatever its interval.
	markBusyEvery = 5 * time.Second
)

// FollowOptions are those of Follow, and of the backups that it makes.
type FollowOptions struct {
	writing.Options
	ClusterID string
	// Every is how often what has changed is written.
	Every time.Duration
	// Now and Sync are those of a Clock. Without Sync, no time counts as agreed.
	Now  func() time.Time
	Sync func(context.Context) (agreed bool)
	// Stored, unless nil, is called after each segment.
	Stored func(*backup.Segment)
	// Schedule is set if the changes accompany scheduled backups.
	Schedule Schedule
	// Site, unless nil, lets a standby follow the changes.
	Site backup.SiteFunc
	// Access, unless nil, returns the users and roles for a recording without a Site.
	Access func(ctx context.Context, knownVersion uint64) (*adminv1.ReadAccessResponse, error)
	// InDirectory says that the location is a directory, where a standby needs a list of the newest segments.
	InDirectory bool
	// AuditUnit replaces Every in the timing of audits if it is longer.
	AuditUnit time.Duration
	// Flushes asks for a segment now. Each channel is closed when every write that was acknowledged before
	// it was sent is stored. It stays open if the recording fails meanwhile.
	Flushes <-chan chan<- struct{}
}

// Schedule is what Follow needs from the job that creates a cluster's regular backups.
type Schedule interface {
	// Create takes the place of the function Create, so that the job runs one backup at a time.
	Create(context.Context, writing.Options) (*writing.Created, error)
	// Latest returns the time of the last backup, or zero if it knows none. Follow does not load older
	// ones or their changes.
	Latest() time.Time
	// Started reports that a position is stored, so that the changes after any later backup are recorded.
	Started()
	// Recorded reports that the changes up to a time are stored. It is not called while they wait
	// for a backup to be restored from.
	Recorded(until time.Time)
	// Gap reports that the times after from cannot be restored until there is a new backup. from is
	// zero if the recent backups and changes do not show which times are lost, if any.
	Gap(from time.Time, reason string)
	// Context ends when Follow must return without finishing its work.
	Context() context.Context
}

func (o FollowOptions) sync(ctx context.Context) (agreed bool) { return o.Sync != nil && o.Sync(ctx) }

// gap reports that some times cannot be restored.
func (o FollowOptions) gap(from time.Time, message string) {
	if o.Notef("%s", message); o.Schedule != nil {
		o.Schedule.Gap(from, strings.TrimPrefix(message, "warning: "))
	}
}

// Follow records every change of a cluster, for point-in-time recovery. It resumes where an earlier
// call ended, and creates a backup whenever the changes could not be restored without one. It returns
// nil once ctx has ended and every write acknowledged by then is restorable.
func Follow(ctx context.Context, cluster writing.Cluster, changes Watcher, to locations.Storage, o FollowOptions) error {
	return FollowFeed(ctx, cluster, WatchFeed{changes}, to, o)
}

func FollowFeed(ctx context.Context, cluster writing.Cluster, changes Feed, to locations.Storage, o FollowOptions) (err error) {
	f := &follower{feed: changes, to: to, o: o}
	if err := f.resume(ctx, cluster); err != nil {
		return err
	}
	if f.z, err = backup.NewEncoder(); err != nil {
		return err
	}
	defer f.z.Close()
	defer f.noteEphemeral()
	work := context.WithoutCancel(ctx)
	if o.Schedule != nil {
		work = o.Schedule.Context()
	}
	work, cancel := context.WithCancel(work)
	creating, cancelBackup := context.WithCancel(work)
	var auditing sync.WaitGroup
	defer auditing.Wait()
	defer cancel()
	defer cancelBackup()
	auditing.Go(func() { f.auditor.done <- f.auditor.run(work, creating) })
	for {
		err := f.watch(work, ctx.Done())
		switch {
		case err == nil:
			defer time.AfterFunc(FinishWithin, cancelBackup).Stop()
			defer time.AfterFunc(auditWithin, cancel).Stop()
			close(f.auditor.stop)
			return <-f.auditor.done
		case errors.Is(err, client.ErrCompacted):
			f.abandon("the nodes no longer have some changes")
		case errors.Is(err, ErrRolledBack):
			f.abandon(ErrRolledBack.Error())
		case errors.Is(err, errRewound):
			f.o.Notef("%v", errRewound)
		case ctx.Err() == nil && f.transient(err):
			f.o.Notef("%v; retrying", err)
			select {
			case <-time.After(TryAgain):
			case <-ctx.Done(): // the next watch has its time to finish
			}
		default:
			return err
		}
	}
}

// abandon reports a gap, after which the recording begins again.
func (f *follower) abandon(reason string) {
	from := backup.MinTime(cmp.Or(f.until, f.written), f.o.Now())
	f.o.gap(from, "the recording has a gap after "+from.UTC().Format(time.RFC3339)+" because "+reason+"; recording resumes from a new backup")
	f.abandoned = f.abandoned.With(backup.PositionOf(f.at))
	f.continueAfter(&backup.Segment{Until: f.until})
}

// interrupted saves the changes in memory after the watch has failed, and returns why it has.
func (f *follower) interrupted(ctx context.Context, err error) error {
	if errors.Is(err, client.ErrInvalid) && !f.at.IsZero() {
		err = cmp.Or(f.checkPosition(ctx), err)
	}
	return cmp.Or(f.flush(ctx), err)
}

// follower is a Follow under way. Its fields are those of the goroutine that called it.
type follower struct {
	feed         Feed
	to           locations.Storage
	o            FollowOptions
	z            *zstd.Encoder
	auditor      *auditor
	backups      []string          // the ids of all backups, as of the last segment
	key          backup.Recipients // likewise
	listedAt     time.Time         // when those were last checked
	stored       bool              // a segment has been written
	deleteFailed bool              // the user has been warned
	ephemeral    int64             // writes of ephemeral keys that were recorded as deletes

	from     client.Token    // every change up to it is written; zero before the first watch is set up
	at       client.Token    // … or in raw
	until    time.Time       // everything is that was acknowledged by then
	agreed   bool            // … by a majority of clocks
	moment   backup.Position // as in a Segment
	previous string          // the last segment
	idle     *backup.Segment // … if it only says that nothing has changed
	written  time.Time       // when that was
	next     *mark           // to be reached; nil for none

	last      lastChanges
	abandoned backup.Position // before a gap, until the recording has begun again
	timeline  int

	reachedSite  backup.SiteInfo // of the last mark that was reached
	storedAccess uint64          // the version of the users and roles that the segments have
	accessFailed bool            // they could not be read for the last segment
	newest       newestSegments

	raw       bytes.Buffer
	pack      backup.Pack // what raw will be, without name and length
	largest   backup.Sizes
	deadlines bool // some change a deadline only
	txns      bool // some belong to cross-slot transactions
	extended  bool // some are to collections or other databases
	extended5 bool // some need cluster version 5
	flushes   bool // some are of the kind FLUSH
	etcd      bool // some are to etcd namespaces
}

// continueAfter drops the changes in memory, and makes s the predecessor of the next segment.
func (f *follower) continueAfter(s *backup.Segment) {
	f.at, f.from, f.until, f.previous, f.idle = s.To, s.To, s.Until, s.ID, nil
	f.agreed, f.moment, f.last.all = s.TimeAgreed, s.LatestMoment(), slices.Clone(s.Last)
	if at := backup.WrittenAt(s.ID); at.After(f.written) {
		f.written = at
	}
	f.storedAccess = 0
	f.raw.Reset()
	f.pack, f.largest = backup.Pack{}, backup.Sizes{}
	f.deadlines, f.txns, f.extended, f.extended5 = false, false, false, false
	f.flushes, f.etcd = false, false
}

// watch writes changes until the watch fails, or until all are written that were acknowledged when stop was closed.
func (f *follower) watch(ctx context.Context, stop <-chan struct{}) error {
	// Each attempt during an outage of the location would otherwise add to the changes in memory.
	if err := f.writeIfFull(ctx); err != nil {
		return err
	}
	began := backup.PositionOf(f.at)
	f.next = nil
	f.last.doubt(shardmap.Arc{})
	if f.from.IsZero() { // The watch will begin after all that is acknowledged by now.
		f.agreed = f.o.sync(ctx)
		f.until = f.o.Now().Add(-backup.ClocksApart).Truncate(time.Microsecond)
	}
	var running sync.WaitGroup
	defer running.Wait()
	watching, cancel := context.WithCancel(ctx)
	defer cancel()
	changes, backlog, marks := f.feed.Changes(watching, f.at), newBacklog(), make(chan mark)
	running.Go(func() { backlog.fill(watching, changes) })
	tick := time.NewTicker(f.o.Every)
	defer tick.Stop()
	var (
		due     = true    // a mark is wanted
		looking bool      // for one
		stopped time.Time // zero while it goes on
		late    <-chan time.Time
		flushed chan<- struct{} // waits for the next mark
	)
	for {
		if f.next != nil && !f.at.IsZero() && f.next.at.Within(backup.PositionOf(f.at)) {
			if err := f.write(ctx); err != nil {
				return err
			}
			if !stopped.IsZero() && !f.next.asked.Before(stopped) {
				return nil
			}
			if flushed != nil {
				close(flushed)
			}
			f.next, flushed = nil, nil
		}
		if (due || !stopped.IsZero()) && !looking && f.next == nil {
			due, looking = false, true
			running.Go(func() { f.look(watching, marks) })
		}
		flushes := f.o.Flushes
		if looking || f.next != nil { // that mark is too old for a new request
			flushes = nil
		}
		select {
		case flushed = <-flushes:
			due = true
		case d := <-backlog.queue:
			backlog.room.Release(d.bytes)
			if d.err == nil && len(d.Events) > 0 {
				d.err = f.Confirm(ctx, d.Slots())
			}
			if d.err != nil {
				return f.interrupted(ctx, d.err)
			}
			previous := f.previous
			if err := f.take(ctx, d.Changes); err != nil {
				return err
			}
			// A standby applies a full segment only after the next mark, which a long interval would delay.
			due = due || f.o.Site != nil && f.previous != previous && f.o.Now().Sub(f.until) > markBusyEvery
		case m := <-marks:
			if looking = false; m.err == nil {
				if !began.Within(m.at) { // the mark has arrived before the shard's refusal
					return f.interrupted(ctx, ErrRolledBack)
				}
				if err := f.Confirm(ctx, shardmap.Arc{}); err != nil {
					return f.interrupted(ctx, err)
				}
				f.next = &m
			} else {
				due = true
			}
		case <-tick.C:
			if due = !looking && f.next == nil; !due { // a shard may be out of reach
				if err := f.flush(ctx); err != nil {
					return err
				}
			}
		case err := <-f.auditor.done: // final, even if the flush could be retried
			if err := f.flush(ctx); err != nil {
				f.o.Notef("the last changes were not written: %v", err)
			}
			return err
		case <-stop:
			stop, stopped, late = nil, time.Now(), time.After(FinishWithin)
		case <-late:
			return cmp.Or(f.flush(ctx), errors.New("the last changes were not recorded: a shard is unreachable, or the recording is still catching up; run the command again to resume"))
		}
	}
}

// look finds a mark.
func (f *follower) look(ctx context.Context, to chan<- mark) {
	m := f.newMark(ctx)
	if m.err == nil && time.Since(m.asked) > backup.ClocksApart { // it has waited for a shard, so it is not one moment
		m = f.newMark(ctx)
	}
	if m.err != nil {
		select {
		case <-time.After(TryAgain):
		case <-ctx.Done():
		}
	}
	select {
	case to <- m:
	case <-ctx.Done():
	}
}

func (f *follower) newMark(ctx context.Context) mark {
	m := mark{agreed: f.o.sync(ctx)}
	m.time, m.asked = f.o.Now(), time.Now()
	if f.o.Site != nil {
		m.site, _ = f.o.Site()
	}
	head, err := f.feed.Head(ctx)
	m.at, m.err = backup.PositionOf(head), err
	m.ahead = int64(m.at.Newest()) > f.o.Now().Add(backup.ClocksApart).UnixMicro()
	return m
}

var kinds = map[client.EventType]kvv1.ChangeKind{
	client.EventPut: kvv1.ChangeKind_CHANGE_KIND_PUT, client.EventDelete: kvv1.ChangeKind_CHANGE_KIND_DELETE,
	client.EventExpire: kvv1.ChangeKind_CHANGE_KIND_EXPIRE, client.EventDeadline: kvv1.ChangeKind_CHANGE_KIND_DEADLINE,
	client.EventCollection: kvv1.ChangeKind_CHANGE_KIND_COLLECTION, collectionclient.EventFlush: kvv1.ChangeKind_CHANGE_KIND_FLUSH,
}

// take keeps changes in memory, until there are enough for a segment.
func (f *follower) take(ctx context.Context, ch client.Changes) error {
	switch ch.Kind {
	case client.Stalled:
		f.o.Notef("%v; waiting for the shard to become available again", ch.Err)
		f.last.doubt(ch.Slots())
	case client.Resumed: // It may have been repaired, and this watch may have begun after the gap.
		f.o.Notef("shard %d is available again", ch.Shard)
	}
	if ch.Token.IsZero() {
		return nil
	}
	f.at = ch.Token
	if f.from.IsZero() {
		if !f.abandoned.Within(backup.PositionOf(f.at)) { // the lost changes would seem to follow the next backup
			f.timeline++
		}
		f.from, f.moment, f.abandoned = f.at, backup.PositionOf(f.at), nil
		if err := f.write(ctx); err != nil {
			return err
		}
	}
	if len(ch.Events) == 0 {
		return nil
	}
	f.last.add(&ch)
	set := &kvv1.ChangeSet{Version: ch.Version}
	if ch.TxnSlots > 0 {
		set.TxnId, set.TxnSlots, f.txns = ch.TxnID[:], uint32(ch.TxnSlots), true
	}
	for _, e := range ch.Events {
		if e.Ephemeral { // no restore may bring back this value, or the one that it has replaced
			e = client.Event{Type: client.EventDelete, Key: e.Key, Ephemeral: true}
			f.ephemeral++
		}
		c := &kvv1.Change{Kind: kinds[e.Type], Key: []byte(e.Key), Value: e.Value, Ephemeral: e.Ephemeral}
		if !e.Expires.IsZero() {
			c.ExpiresUs = uint64(e.Expires.UnixMicro())
		}
		f.deadlines = f.deadlines || e.Type == client.EventDeadline
		f.extended = f.extended || c.Kind == kvv1.ChangeKind_CHANGE_KIND_COLLECTION || database.Prefixed(c.Key)
		f.extended5 = f.extended5 || c.Kind == kvv1.ChangeKind_CHANGE_KIND_COLLECTION && collection.RulesOfPatch(c.Value) >= collection.Rules5
		f.flushes = f.flushes || c.Kind == kvv1.ChangeKind_CHANGE_KIND_FLUSH
		f.etcd = f.etcd || backup.IsNamespace(c.Key)
		f.largest.Raise(backup.SizesOf(c.Key, c.Value))
		f.pack.Data += int64(len(e.Key) + len(e.Value))
		set.Changes = append(set.Changes, c)
	}
	f.pack.Records++
	if _, err := protodelim.MarshalTo(&f.raw, set); err != nil {
		return fmt.Errorf("pack changes: %w", err)
	}
	return f.writeIfFull(ctx)
}

func (f *follower) writeIfFull(ctx context.Context) error {
	if f.raw.Len() < backup.SegmentBytes {
		return nil
	}
	return f.write(ctx)
}

func (f *follower) noteEphemeral() {
	if f.ephemeral > 0 {
		f.o.Notef("the recording leaves out %s of ephemeral keys", english.Plural(int(f.ephemeral), "write", ""))
	}
}

// flush writes what is in memory.
func (f *follower) flush(ctx context.Context) error {
	if f.raw.Len() == 0 {
		return nil
	}
	return f.write(ctx)
}

// write makes a segment, though nothing may have changed: then it says until when.
func (f *follower) write(ctx context.Context) error {
	key, audit, err := f.checkBackups(ctx)
	if err != nil {
		return writeError{err}
	}
	if f.next != nil {
		inFuture := f.until.After(f.next.time) // by a wrong clock
		if until := f.next.coveredBy(backup.PositionOf(f.at)); until.After(f.until) || inFuture && f.next.at.Within(backup.PositionOf(f.at)) {
			f.until, f.agreed = until, f.next.agreed
		}
		f.moment = f.moment.With(f.next.momentIn(backup.PositionOf(f.at))).Compact()
	}
	s := &backup.Segment{
		Format: backup.SegmentFormat, ClusterID: f.o.ClusterID, ToKey: key.ToKey, Previous: f.previous,
		From: f.from, To: f.at, Until: f.until.UTC(), Deadlines: f.deadlines, TxnAware: true, Scheduled: f.o.Scheduled,
		TimeAgreed: f.agreed, Timeline: f.timeline, Last: slices.Clone(f.last.all),
	}
	if !backup.PositionOf(f.at).Within(f.moment) {
		s.Moment = f.moment
	}
	if err := f.describeSite(s, key); err != nil || f.repeatsReplacement(s) {
		return err
	}
	if err := f.recordAccess(ctx, s, key); err != nil {
		return err
	}
	if f.txns {
		s.Format = backup.TxnFormat
	}
	switch {
	case f.etcd:
		s.Format += backup.NamespaceExtension
	case f.flushes:
		s.Format += backup.FlushExtension
	case f.extended5:
		s.Format += backup.Extension5
	case f.extended:
		s.Format += backup.Extension
	}
	idle := f.idle
	if idle != nil && !backup.SameQuotas(idle, s) { // the times that it covers keep their quotas
		idle = nil
	}
	if f.raw.Len() > 0 {
		idle = nil
		data := f.z.EncodeAll(f.raw.Bytes(), nil)
		if f.o.Scheduled {
			data = backup.Salted(data, f.o.Now().UTC().Format(backup.SegmentTimeLayout))
		}
		data, err := key.Seal(data)
		if err != nil {
			return err
		}
		f.pack.SHA256, f.pack.Bytes = backup.Checksum(data), int64(len(data))
		if err := f.to.Put(ctx, f.pack.Name(), data); err != nil {
			return writeError{fmt.Errorf("write %s: %w", f.pack.Name(), err)}
		}
		s.Packs, s.Largest = []backup.Pack{f.pack}, f.largest
	} else if idle != nil { // takes its place
		s.Previous, s.From = idle.Previous, idle.From
	}
	now := f.o.Now().Truncate(time.Microsecond)
	s.Written = now.UTC()
	if !now.After(f.written) { // segments are in the order of their ids
		now = f.written.Add(time.Microsecond)
	}
	f.written = now
	if err := s.Write(ctx, f.to, f.written); err != nil {
		return writeError{fmt.Errorf("write a change segment: %w", err)}
	}
	f.addToNewest(ctx, s, idle != nil)
	f.announce(s, audit)
	storedAccess := cmp.Or(s.KnownAccessVersion(), f.storedAccess)
	f.continueAfter(s)
	f.storedAccess = storedAccess
	if len(s.Packs) == 0 && s.Access == nil {
		f.idle = s
	}
	if idle != nil {
		f.removeReplaced(ctx, idle)
	}
	return nil
}

// announce tells the auditor and the schedule about a stored segment. The first backup of a recording
// is requested only now, so that a successor finds a position from before it (BS7).
func (f *follower) announce(s *backup.Segment, audit bool) {
	begins := f.previous == ""
	if begins {
		f.auditor.needed.Store(true)
	}
	if schedule := f.o.Schedule; schedule != nil {
		if !f.stored {
			schedule.Started()
		}
		if f.auditor.hasBackup() {
			schedule.Recorded(s.Until)
		}
	}
	f.stored = true
	if f.o.Stored != nil {
		f.o.Stored(s)
	}
	resumes := f.auditor.head.Swap(s) == nil
	if begins || resumes || audit {
		f.auditor.request()
	}
}

// checkBackups returns the key for the next segment, and whether backups were added or removed.
func (f *follower) checkBackups(ctx context.Context) (key backup.Recipients, changed bool, err error) {
	if f.o.Schedule != nil && f.isIdle() && time.Since(f.listedAt) < backup.RecheckAfter {
		return f.key, false, nil
	}
	ids, err := backup.IDs(ctx, f.to)
	var p backup.Precedent
	if changed = !slices.Equal(ids, f.backups); changed && err == nil {
		p, err = backup.FindPrecedent(ctx, f.to, f.o.ClusterID, f.o.Now())
	}
	if changed && err == nil {
		err = f.rewindIfLost(ctx)
	}
	if err != nil {
		return key, false, fmt.Errorf("look for new backups: %w", err)
	}
	if key, err = f.o.Keyring.Update(p.Newest); err == nil {
		f.backups, f.timeline = ids, max(f.timeline, p.Timeline())
		f.key, f.listedAt = key, time.Now()
	}
	return key, changed, err
}

// isIdle reports whether the next segment, like the last one, has nothing to encrypt.
func (f *follower) isIdle() bool {
	if f.idle == nil || f.raw.Len() > 0 || f.o.Site == nil {
		return false
	}
	info, _ := f.o.Site()
	return info.AccessVersion == f.storedAccess
}

// removeReplaced deletes an empty segment that a newer one covers. Leaving it does no harm, and
// backup credentials often lack the permission.
func (f *follower) removeReplaced(ctx context.Context, s *backup.Segment) {
	err := f.to.Delete(ctx, locations.SegmentPrefix+s.ID+backup.ManifestSuffix)
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !f.deleteFailed {
		f.deleteFailed = true
		f.o.Notef("cannot delete an outdated progress marker, so these small objects stay until they are pruned: %v", err)
	}
}
