package leasetimers

import (
	"bytes"
	"maps"
	"time"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/group/role"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// shard is one leadership of one shard. The mutex of the timers guards what follows the leadership.
type shard struct {
	timers     *Timers
	group      *group.Group
	leadership *role.Leadership

	tables  map[string]*table // by stored key
	scanned bool              // there is a table for each namespace
	working bool
}

func (s *shard) leads() bool { return s.group.Role().Leadership() == s.leadership }

// holds reports whether a table still has the timers of its namespace.
func (s *shard) holds(t *table) bool { return s.tables[string(t.key)] == t && s.leads() }

func (s *shard) drop(t *table) {
	if s.tables[string(t.key)] == t {
		delete(s.tables, string(t.key))
	}
}

func (s *shard) tableOf(key []byte) *table {
	t := s.tables[string(key)]
	if t == nil {
		t = newTable(bytes.Clone(key), s.timers.now())
		s.tables[string(key)] = t
	}
	return t
}

func (s *shard) interrupt() {
	for _, t := range s.tables {
		t.interrupted = true
	}
}

func (s *shard) needy(now time.Duration) (tables []*table) {
	for _, t := range s.tables {
		if t.needsWork(now) {
			tables = append(tables, t)
		}
	}
	return tables
}

// Changed implements group.Observer.
func (s *shard) Changed(changes []state.Change) {
	for i := range changes {
		if db, _ := database.Split(changes[i].Key); db == database.Namespaces {
			s.follow(&changes[i])
		}
	}
}

func (s *shard) follow(c *state.Change) {
	var news collection.LeaseNews
	var err error
	if c.Kind == state.ChangeCollection {
		news, err = collection.LeaseNewsOf(c.Value)
	}
	s.timers.mu.Lock()
	defer s.timers.mu.Unlock()
	switch {
	case c.Kind == state.ChangeDeadline:
	case c.Kind == state.ChangeFlush:
		s.keepOnly(func(slot shardmap.Slot) bool { return slot != shardmap.SlotOf(c.Key) })
	case c.Kind != state.ChangeCollection:
		delete(s.tables, string(c.Key))
	case err != nil:
		s.tableOf(c.Key).revoked = make(map[int64]bool) // its leases are listed again
	default:
		s.followPatch(c, &news)
	}
}

func (s *shard) followPatch(c *state.Change, news *collection.LeaseNews) {
	if news.Replace {
		delete(s.tables, string(c.Key))
	}
	t := s.tableOf(c.Key)
	t.changed = s.timers.now()
	if news.State.Exists() {
		t.setState(news.State, c.Version)
	}
	for _, l := range news.Leases {
		t.follow(l, t.changed)
	}
	restored := news.Incomplete || news.Replace && news.State.Leases > 0
	t.interrupted = t.interrupted || restored
}

// Resharded implements group.Observer. The namespaces that stay keep their timers.
func (s *shard) Resharded(arc shardmap.Arc) {
	s.timers.mu.Lock()
	defer s.timers.mu.Unlock()
	s.keepOnly(arc.Contains)
	s.scanned = false
}

func (s *shard) keepOnly(keep func(shardmap.Slot) bool) {
	maps.DeleteFunc(s.tables, func(_ string, t *table) bool { return !keep(shardmap.SlotOf(t.key)) })
}
