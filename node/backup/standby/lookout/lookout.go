package lookout

import (
	"context"
	"log/slog"
	"maps"
	"math/bits"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/node/backup/backupjob"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// Every is the time between two looks of a cluster.
	Every       = 2 * time.Second
	lookTimeout = 3 * time.Second
	// maxLookTimeout applies with a long lease. It bounds how long a hung request prolongs an outage.
	maxLookTimeout = 10 * time.Second
	// A node takes over when a report is late by grace, plus some steps that spread the nodes out.
	grace = 300 * time.Millisecond
	step  = 50 * time.Millisecond
	// After every auditEvery reports, one of the other nodes looks too, because the reporting node's mount may
	// show an old copy.
	auditEvery = 10
	// warnAfter is how long the role may be unconfirmed without a warning.
	warnAfter = 30 * time.Second
	// abandonedAfter is when the silence of a former location suggests that it was deleted.
	abandonedAfter = 10 * time.Minute
)

// Guard has the role by which the node acts.
type Guard interface {
	Site() shardmap.Site
	Anticipate(shardmap.Site)
}

// Options configure a Lookout. All are required.
type Options struct {
	Self   shardmap.NodeID
	Map    func() *shardmap.Map
	Entry  func() *peerv1.BackupJob // the node's copy of the schedule and the lease
	Open   func(location string) (locations.Storage, error)
	Peer   func(shardmap.NodeID) Peer
	Guard  Guard
	Found  func() // is called when the node has learned of a successor
	Clock  clock.Clock
	Now    func() time.Time // dates a notice
	Logger *slog.Logger
}

// Lookout is one node's part.
type Lookout struct {
	o         Options
	confirmed atomic.Pointer[confirmation] // is written under mu

	mu      sync.Mutex
	watches map[string]*watch
}

// watch is what a node knows about one location. Its times are by Clock.Boot.
type watch struct {
	location string
	arbiter  backup.Arbiter // belongs to the running look
	auditing bool           // the running look only checks on the reporting node

	reports  int // that this node has received
	auditDue bool

	due       time.Duration
	busy      bool // a look is running
	reporting bool // this node looks on behalf of the others
	failing   bool // its last look has failed
	// heardAt is when some node was last known to see the location. It is too inexact for the lease.
	heardAt time.Duration
	// promisedMicros is the length of the lease in the location at that time.
	promisedMicros int64
}

// New returns a lookout, which needs Run.
func New(o Options) *Lookout { return &Lookout{o: o, watches: make(map[string]*watch)} }

// LookBeforeServing must be called before the node serves clients, and before Run. It takes at most four seconds.
func (l *Lookout) LookBeforeServing(ctx context.Context) {
	fanout.Each(fanout.AtOnce, l.locations(), func(_ int, location string) {
		brief, cancel := context.WithTimeout(ctx, lookTimeout)
		defer cancel()
		if _, err := l.look(brief, location, new(backup.Arbiter)); err != nil {
			l.askAll(ctx, location)
		}
	})
}

// Run works until ctx ends. Each location has its own looks, so a hung one delays no other.
func (l *Lookout) Run(ctx context.Context) {
	var looks sync.WaitGroup
	defer looks.Wait()
	for {
		due, pause := l.takeDue()
		for _, w := range due {
			looks.Go(func() { l.finish(w, l.lookAndShare(ctx, w)) })
		}
		if clock.Sleep(ctx, pause) != nil {
			return
		}
	}
}

func (l *Lookout) locations() []string {
	m := l.o.Map()
	if role := m.Site().Role; role == shardmap.Standby || role == shardmap.Replaced || m == nil {
		return nil
	}
	return backupjob.WatchedLocations(l.o.Entry())
}

// watchLocked returns nil unless the cluster watches the location.
func (l *Lookout) watchLocked(location string) *watch {
	if !slices.Contains(l.locations(), location) {
		return nil
	}
	if l.watches[location] == nil {
		l.watches[location] = &watch{location: location, heardAt: l.o.Clock.Boot(), promisedMicros: l.o.Entry().GetLease().GetLengthUs()}
	}
	return l.watches[location]
}

// takeDue returns the watches that need a look now, and the time until the next one does.
func (l *Lookout) takeDue() (due []*watch, pause time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	watched := l.locations()
	maps.DeleteFunc(l.watches, func(location string, _ *watch) bool { return !slices.Contains(watched, location) })
	pause = Every
	for _, location := range watched {
		w := l.watchLocked(location)
		if w == nil {
			continue
		}
		now := l.o.Clock.Boot()
		if (w.due <= now || w.auditDue) && !w.busy {
			w.busy = true
			w.auditDue = false
			w.auditing = w.due > now
			if !w.auditing {
				w.reporting = !w.failing
				w.due = now + Every
			}
			due = append(due, w)
		}
		pause = min(pause, max(w.due-now, step))
	}
	return due, pause
}

func (l *Lookout) finish(w *watch, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil && !w.failing {
		l.o.Logger.Warn("this node cannot look for a promoted standby, and relies on its peers", "location", w.location, "error", err)
	}
	w.busy = false
	w.failing = err != nil
	w.reporting = w.reporting && !w.failing
	if !l.isCurrent(w.location) && l.o.Clock.Boot()-w.heardAt > abandonedAfter {
		w.due += Every * time.Duration(len(l.others())) // all nodes together then look as often as one
	}
}

// postpone leaves the next look to a peer that has just reported one. Of two reporting nodes, the one with
// the lower ID continues.
func (l *Lookout) postpone(location string, peer shardmap.NodeID) {
	var rank uint
	for _, node := range l.o.Map().Nodes() {
		if node.ID < l.o.Self {
			rank++
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	w := l.watchLocked(location)
	if w == nil || w.reporting && l.o.Self < peer {
		return
	}
	w.reporting = false
	w.due = l.o.Clock.Boot() + Every + grace + step*time.Duration(bits.Len(rank))
	if peer < l.o.Self {
		rank-- // The reporting node takes no turn.
	}
	w.reports++
	if w.reports%(auditEvery*max(len(l.o.Map().Nodes())-1, 1)) == auditEvery*int(rank) {
		w.auditDue = true
	}
}

func (l *Lookout) isCurrent(location string) bool {
	schedule := l.o.Entry().GetSchedule()
	return schedule.GetContinuous() && schedule.GetLocation() == location
}
