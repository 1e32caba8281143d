package standby

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/node/backupjob"
	"github.com/ringfort/ringfort/shardmap"
)

// This file is how a primary answers challenges and finds its successor (SB7). It takes no turn, so neither
// an operator's call nor a hung location delays the look at another one.

// lookout watches one location.
type lookout struct {
	busy     atomic.Bool // a look is running, and owns the fields below
	location string
	arbiter  backup.Arbiter
}

// LookForSuccessor must be called before the node serves clients. It returns within noticeTimeout.
func (j *Job) LookForSuccessor(ctx context.Context) {
	var looks sync.WaitGroup
	j.startLooks(ctx, &looks)
	looks.Wait()
}

func (j *Job) watchedLocations() []string {
	m := j.o.Map()
	if role := m.Site().Role; role == shardmap.Standby || role == shardmap.Replaced || !feature.Standby.EnabledAt(m.Level()) {
		return nil
	}
	return backupjob.WatchedLocations(j.o.Backups.Held())
}

func (j *Job) keepLooking(ctx context.Context) {
	var looks sync.WaitGroup
	defer looks.Wait()
	for pause := time.Duration(0); clock.Sleep(ctx, pause) == nil; {
		pause = idleEvery
		if len(j.watchedLocations()) == 0 {
			continue
		}
		if _, err := j.o.Controller.Lead(); err == nil {
			j.startLooks(ctx, &looks)
		} else {
			pause = pollEvery // a new leader must answer the challenge that its predecessor has missed
		}
	}
}

func (j *Job) startLooks(ctx context.Context, looks *sync.WaitGroup) {
	for i, location := range j.watchedLocations() {
		if l := &j.lookouts[i]; l.busy.CompareAndSwap(false, true) {
			looks.Go(func() {
				defer l.busy.Store(false)
				if err := j.look(ctx, l, location); err != nil {
					j.o.Logger.Debug("could not look for a promoted standby", "location", location, "error", err)
				}
			})
		}
	}
}

func (j *Job) look(ctx context.Context, l *lookout, location string) error {
	ctx, cancel := context.WithTimeout(ctx, noticeTimeout)
	defer cancel()
	if l.location != location {
		storage, err := j.o.Location(location)
		if err != nil {
			return err
		}
		l.location, l.arbiter = location, backup.Arbiter{Location: storage, Cluster: j.o.Map().ClusterID()}
	}
	site := j.o.Map().Site()
	standing, err := l.arbiter.Defend(ctx, 0)
	if standing.Successor == "" {
		return err
	}
	site.Role, site.Successor = shardmap.Replaced, standing.Successor
	j.o.Guard.Anticipate(site)
	defer wake.Up(j.wake)
	return j.ensureNotice(ctx, &l.arbiter, standing)
}

// ensureNotice writes the notice that a successor has yet to write. A missing one then means that an operator
// has deleted it to give that successor up.
func (j *Job) ensureNotice(ctx context.Context, a *backup.Arbiter, s backup.Standing) error {
	if s.Announced {
		return nil
	}
	return backup.Announce(ctx, a.Location, a.Cluster, s.Successor, j.now())
}
