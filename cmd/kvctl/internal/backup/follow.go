package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"sync"
	"sync/atomic"
	"time"

	"github.com/klauspost/compress/zstd"
	"google.golang.org/protobuf/encoding/protodelim"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/kverr"
)

const (
	// segmentBytes of changes are in memory at most, and one set of them more.
	segmentBytes = 4 << 20
	// clocksApart is how far the clocks of the nodes and of this machine may be apart, so that what is said to be
	// there up to a time is there.
	clocksApart = time.Second
	// finishWithin bounds how long the last changes are waited for at the end.
	finishWithin = 10 * time.Second
	// tryAgain is the pause after a failure that will pass.
	tryAgain = 5 * time.Second
)

// Watcher is the cluster's changes. A *client.Client is one.
type Watcher interface {
	Watch(ctx context.Context, keys client.Keys, opts ...client.WatchOption) iter.Seq2[client.Changes, error]
}

// FollowOptions are those of Follow, and of the backups that it makes.
type FollowOptions struct {
	Options
	ClusterID string
	// Every is how often what has changed is written.
	Every time.Duration
	// Note hears what somebody should know. Any goroutine may call it.
	Note func(format string, args ...any)
	// Now is the machine's clock.
	Now func() time.Time
}

// Follow keeps every change of a cluster in a storage, so that it can be restored as it was at any time. It
// goes on where an earlier one has ended, and makes a backup where there is none to go on from. It returns nil
// once ctx has ended and everything is written that had been acknowledged by then. A backup that is
// refused for want of a right ends it.
func Follow(ctx context.Context, cluster Cluster, changes Watcher, to Storage, o FollowOptions) (err error) {
	f := &follower{cluster: cluster, changes: changes, to: to, o: o, refused: make(chan error, 1)}
	if err := f.resume(ctx); err != nil {
		return err
	}
	if f.key, err = parseRecipients(f.o.ToKey); err != nil {
		return err
	}
	if f.z, err = newEncoder(); err != nil {
		return err
	}
	defer f.z.Close()
	work, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer f.backups.Wait()
	defer cancel()
	for {
		err := f.watch(work, ctx.Done())
		switch {
		case err == nil:
			return f.awaitBackup(cancel)
		case errors.Is(err, client.ErrCompacted):
			f.o.Note("some changes are lost, for no node remembers them any more: a new backup fills the gap")
			f.at, f.from, f.previous, f.idle, f.based = client.Token{}, client.Token{}, "", nil, false
		case ctx.Err() == nil && (errors.Is(err, client.ErrUnavailable) || errors.Is(err, client.ErrOverloaded)):
			f.o.Note("%v; trying again", err)
			select {
			case <-time.After(tryAgain):
			case <-ctx.Done(): // the next watch has its time to finish
			}
		default:
			return err
		}
	}
}

// awaitBackup gives the backup under way, if there is one, some time to end.
func (f *follower) awaitBackup(giveUp func()) error {
	defer time.AfterFunc(finishWithin, giveUp).Stop()
	f.backups.Wait()
	if f.wanted.Load() > 0 {
		return errors.New("the backup that these changes follow is not made, so they cannot be restored: start this again, or make a backup")
	}
	return nil
}

// follower is a Follow under way. Its fields are those of the goroutine that called it.
type follower struct {
	cluster Cluster
	changes Watcher
	to      Storage
	o       FollowOptions
	key     recipients
	z       *zstd.Encoder
	backups sync.WaitGroup
	making  sync.Mutex   // a backup
	wanted  atomic.Int32 // backups that are not made yet
	refused chan error   // why no backup will be made; the first reason is kept
	based   bool         // there is a backup that the changes follow, or it is being made

	from     client.Token // every change up to it is written; zero before the first watch is set up
	at       client.Token // … or in raw
	until    time.Time    // everything is that was acknowledged by then
	previous string       // the last segment
	idle     *Segment     // … if it only says that nothing has changed
	written  time.Time    // when that was

	raw       bytes.Buffer
	pack      Pack // what raw will be, without name and length
	deadlines bool // some change a deadline only
}

// resume finds out where an earlier Follow has ended.
func (f *follower) resume(ctx context.Context) error {
	h, err := loadHistory(ctx, f.to, f.o.ClusterID)
	if err != nil {
		return err
	}
	if f.o.ToKey == "" && len(h.backups) > 0 {
		f.o.ToKey = h.backups[0].ToKey
	}
	if len(h.segments) == 0 {
		return nil
	}
	last := h.segments[len(h.segments)-1]
	f.at, f.from, f.until, f.previous, f.written = last.To, last.To, last.Until, last.ID, written(last.ID)
	f.based = len(h.backups) > 0 && positionOf(last.To).within(h.after(h.backups[0], time.Time{}).at)
	return nil
}

// delivery is what a watch brings.
type delivery struct {
	client.Changes
	err error
}

// mark is a position that has everything which was acknowledged by a time.
type mark struct {
	at   position
	time time.Time
	err  error
}

// watch writes changes until the watch fails, or until all are written that were acknowledged when stop was closed.
func (f *follower) watch(ctx context.Context, stop <-chan struct{}) error {
	var running sync.WaitGroup
	defer running.Wait()
	watching, cancel := context.WithCancel(ctx)
	defer cancel()
	opts := []client.WatchOption{client.WithProgress(), client.WithStalls()}
	if !f.at.IsZero() {
		opts = append(opts, client.From(f.at))
	}
	changes, marks := make(chan delivery), make(chan mark)
	running.Go(func() { f.deliver(watching, changes, opts) })
	tick := time.NewTicker(f.o.Every)
	defer tick.Stop()
	var (
		due     = true    // a mark is wanted
		looking bool      // for one
		next    *mark     // to be reached; nil for none
		stopped time.Time // zero while it goes on
		late    <-chan time.Time
	)
	for {
		if next != nil && !f.at.IsZero() && next.at.within(positionOf(f.at)) {
			if until := next.time.Add(-clocksApart).Truncate(time.Microsecond); until.After(f.until) {
				f.until = until
			}
			if err := f.write(ctx); err != nil {
				return err
			}
			if !stopped.IsZero() && !next.time.Before(stopped) {
				return nil
			}
			next = nil
		}
		if (due || !stopped.IsZero()) && !looking && next == nil {
			due, looking = false, true
			running.Go(func() { f.look(watching, marks) })
		}
		select {
		case d := <-changes:
			if d.err != nil {
				return cmp.Or(f.flush(ctx), d.err)
			}
			if err := f.take(ctx, d.Changes); err != nil {
				return err
			}
		case m := <-marks:
			if looking = false; m.err == nil {
				next = &m
			} else {
				due = true
			}
		case <-tick.C:
			if due = !looking && next == nil; !due { // a shard may be out of reach
				if err := f.flush(ctx); err != nil {
					return err
				}
			}
		case err := <-f.refused:
			return cmp.Or(f.flush(ctx), err)
		case <-stop:
			stop, stopped, late = nil, f.o.Now(), time.After(finishWithin)
		case <-late:
			return cmp.Or(f.flush(ctx), errors.New("the last changes are not written: a shard is out of reach"))
		}
	}
}

func (f *follower) deliver(ctx context.Context, to chan<- delivery, opts []client.WatchOption) {
	for ch, err := range f.changes.Watch(ctx, client.All(), opts...) {
		select {
		case to <- delivery{ch, err}:
		case <-ctx.Done():
			return
		}
	}
}

// look finds a mark: where a watch begins that is set up now. It asks for keys that hardly anybody has.
func (f *follower) look(ctx context.Context, to chan<- mark) {
	m := mark{time: f.o.Now(), err: client.ErrUnavailable}
	for ch, err := range f.changes.Watch(ctx, client.Range("\x00", "\x00\x00"), client.FromNow()) {
		if m.err = err; err == nil && ch.Token.IsZero() {
			continue
		}
		m.at = positionOf(ch.Token)
		break
	}
	if m.err != nil {
		select {
		case <-time.After(tryAgain):
		case <-ctx.Done():
		}
	}
	select {
	case to <- m:
	case <-ctx.Done():
	}
}

var kinds = map[client.EventType]kvv1.ChangeKind{
	client.EventPut: kvv1.ChangeKind_CHANGE_KIND_PUT, client.EventDelete: kvv1.ChangeKind_CHANGE_KIND_DELETE,
	client.EventExpire: kvv1.ChangeKind_CHANGE_KIND_EXPIRE, client.EventDeadline: kvv1.ChangeKind_CHANGE_KIND_DEADLINE,
}

// take keeps changes in memory, until there are enough for a segment.
func (f *follower) take(ctx context.Context, ch client.Changes) error {
	switch ch.Kind {
	case client.Stalled:
		f.o.Note("%v; its changes follow when it is back", ch.Err)
	case client.Resumed:
		f.o.Note("that shard is watched again, and nothing was lost")
	}
	if ch.Token.IsZero() {
		return nil
	}
	if f.from.IsZero() {
		f.from = ch.Token
	}
	f.at = ch.Token
	if !f.based {
		f.based = true
		f.wanted.Add(1)
		f.backups.Go(func() { f.backUp(ctx) })
	}
	if len(ch.Events) == 0 {
		return nil
	}
	set := &kvv1.ChangeSet{Version: ch.Version}
	for _, e := range ch.Events {
		c := &kvv1.Change{Kind: kinds[e.Type], Key: []byte(e.Key), Value: e.Value}
		if !e.Expires.IsZero() {
			c.ExpiresUs = uint64(e.Expires.UnixMicro())
		}
		f.deadlines = f.deadlines || e.Type == client.EventDeadline
		f.pack.Data += int64(len(e.Key) + len(e.Value))
		set.Changes = append(set.Changes, c)
	}
	f.pack.Records++
	if _, err := protodelim.MarshalTo(&f.raw, set); err != nil {
		return fmt.Errorf("pack changes: %w", err)
	}
	if f.raw.Len() < segmentBytes {
		return nil
	}
	return f.write(ctx)
}

// flush writes what is in memory.
func (f *follower) flush(ctx context.Context) error {
	if f.raw.Len() == 0 {
		return nil
	}
	return f.write(ctx)
}

// write makes a segment, though nothing may have changed: then it says until when.
func (f *follower) write(ctx context.Context) (err error) {
	s := &Segment{
		Format: segmentFormat, ClusterID: f.o.ClusterID, ToKey: f.o.ToKey, Previous: f.previous,
		From: f.from, To: f.at, Until: f.until.UTC(), Deadlines: f.deadlines,
	}
	idle := f.idle
	if f.raw.Len() > 0 {
		idle = nil
		data, err := f.key.seal(f.z.EncodeAll(f.raw.Bytes(), nil))
		if err != nil {
			return err
		}
		f.pack.SHA256, f.pack.Bytes = sum(data), int64(len(data))
		if err := f.to.Put(ctx, f.pack.name(), data); err != nil {
			return fmt.Errorf("write %s: %w", f.pack.name(), err)
		}
		s.Packs = []Pack{f.pack}
	} else if idle != nil { // takes its place
		s.Previous, s.From = idle.Previous, idle.From
	}
	now := f.o.Now().Truncate(time.Microsecond)
	if !now.After(f.written) { // segments are in the order of their ids
		now = f.written.Add(time.Microsecond)
	}
	f.written = now
	if err := s.write(ctx, f.to, f.written); err != nil {
		return fmt.Errorf("write where changes are: %w", err)
	}
	f.from, f.previous, f.pack, f.deadlines, f.idle = f.at, s.ID, Pack{}, false, nil
	f.raw.Reset()
	if len(s.Packs) == 0 {
		f.idle = s
	}
	if idle == nil {
		return nil
	}
	if err := f.to.Delete(ctx, segmentPrefix+idle.ID+manifestSuffix); !errors.Is(err, fs.ErrNotExist) { // Prune may have been here
		return err
	}
	return nil
}

// backUp makes a backup for the changes from now on.
func (f *follower) backUp(ctx context.Context) {
	f.making.Lock() // an earlier one does not do
	defer f.making.Unlock()
	for ctx.Err() == nil {
		made, err := Create(ctx, f.cluster, f.to, f.o.Options)
		if err == nil {
			f.wanted.Add(-1)
			f.o.Note("backup %s is made: the cluster can be restored as it was at any time from now on", made.ID)
			return
		}
		if ctx.Err() != nil { // the next Follow finds that there is none
			f.o.Note("the backup under way was cut short: nothing can be restored from these changes before there is one")
			return
		}
		if errors.Is(err, kverr.Denied) || errors.Is(err, kverr.Unauthenticated) {
			select {
			case f.refused <- fmt.Errorf("no backup was made that changes could follow: %w", err):
			default:
			}
			return
		}
		f.o.Note("there is no backup yet: %v; trying again", err)
		select {
		case <-time.After(tryAgain):
		case <-ctx.Done():
		}
	}
}
