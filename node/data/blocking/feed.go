package blocking

import (
	"time"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// checkInterval is how often a feed checks that its replica leads and that it has queues.
	checkInterval = 250 * time.Millisecond
	// readTimeout bounds the read of a key, which may wait for a transaction.
	readTimeout = 5 * time.Second
	// takeBytes bounds the changes that are matched while the server is locked.
	takeBytes = 256 << 10
)

// feed connects the queues of a shard to its leading replica.
type feed struct {
	server *Server
	group  *group.Group
	leader shardmap.LeaderHint
	queues map[string]map[audience]*queue // by key
}

// feedLocked returns the feed for a key, or nil if this node does not lead its shard.
func (s *Server) feedLocked(key []byte) *feed {
	g, here := s.opts.Group(shardmap.SlotOf(key))
	if !here {
		return nil
	}
	if f := s.feeds[g.Shard()]; f != nil {
		return f
	}
	leader, known := g.Leader()
	if !known || leader.Node != s.opts.Self {
		return nil
	}
	changes, err := g.Tail()
	if err != nil {
		return nil
	}
	f := &feed{server: s, group: g, leader: leader, queues: make(map[string]map[audience]*queue)}
	s.feeds[g.Shard()] = f
	s.goLocked(func() { f.follow(changes) })
	return f
}

func (f *feed) queueLocked(key []byte, a audience) *queue {
	if f.queues[string(key)] == nil {
		f.queues[string(key)] = make(map[audience]*queue)
	}
	q := f.queues[string(key)][a]
	if q == nil {
		q = &queue{feed: f, key: key, audience: a, entries: make(entrySet), readers: make(entrySet), fresh: make(entrySet), behind: make(entrySet)}
		f.queues[string(key)][a] = q
	}
	return q
}

func (f *feed) forgetLocked(q *queue) {
	delete(f.queues[string(q.key)], q.audience)
	if len(f.queues[string(q.key)]) == 0 {
		delete(f.queues, string(q.key))
	}
}

// follow runs until the feed is not needed or may miss a change. A split or merge ends the watch.
func (f *feed) follow(changes *group.Watch) {
	defer f.close()
	check := time.NewTicker(checkInterval)
	defer check.Stop()
	for f.group.Leads() && f.server.life.Err() == nil {
		more := changes.Ready()
		parts, err := changes.Take(takeBytes)
		if err != nil {
			return
		}
		if len(parts) > 0 {
			f.match(parts)
			more = immediately
		}
		select {
		case <-more:
		case <-f.server.life.Done():
		case <-check.C:
			if f.idle() {
				return
			}
		}
	}
}

var immediately = func() <-chan struct{} { c := make(chan struct{}); close(c); return c }()

func (f *feed) match(parts [][]state.Change) {
	f.server.mu.Lock()
	defer f.server.mu.Unlock()
	for _, part := range parts {
		f.noteFlushesLocked(part)
		for i := range part {
			queues := f.queues[string(part[i].Key)]
			if len(queues) == 0 {
				continue
			}
			e := effectOf(&part[i])
			for _, q := range queues {
				q.noteChangeLocked(part[i].Version, e)
			}
		}
	}
}

// noteFlushesLocked has every key read again after a flush that does not name its keys.
func (f *feed) noteFlushesLocked(changes []state.Change) {
	var version uint64
	for i := range changes {
		if changes[i].Kind == state.ChangeFlush {
			version = changes[i].Version
		}
	}
	if version == 0 {
		return
	}
	for _, ofKey := range f.queues {
		for _, q := range ofKey {
			q.noteChangeLocked(version, effect{})
		}
	}
}

func (f *feed) idle() bool {
	f.server.mu.Lock()
	defer f.server.mu.Unlock()
	return len(f.queues) == 0
}

func (f *feed) close() {
	f.server.mu.Lock()
	defer f.server.mu.Unlock()
	delete(f.server.feeds, f.group.Shard())
	for _, ofKey := range f.queues {
		for _, q := range ofKey {
			q.dropLocked() // BL3
		}
	}
}

// contents describe a key at one moment. The version is 0 if it is absent, and a string has no head.
type contents struct {
	collection.Head
	version uint64
}

// read is linearizable. It returns nil if the replica cannot serve the key now.
func (f *feed) read(key []byte, a audience) *contents {
	result := make(chan *contents, 1)
	f.group.Get(&replica.Read{
		ReadSpec: replica.ReadSpec{Level: replica.Linearizable}, Keys: [][]byte{key}, AllowLease: true, Deadline: time.Now().Add(readTimeout),
		Commands: a.commands(),
		Done: func(values []replica.Value, _ uint64, err error) {
			defer close(result)
			if err != nil || values[0].WrongShard {
				return
			}
			if a.consumers {
				result <- groupContents(&values[0])
				return
			}
			stored := state.Value{Collection: values[0].Collection, Data: values[0].Data}
			if head, err := stored.Head(); err == nil {
				if head.Incomplete { // its last page is a change, which has the key read again (BL5)
					head.Count = 0
				}
				result <- &contents{head, values[0].Version}
			}
		},
	})
	select {
	case c := <-result:
		return c
	case <-f.server.life.Done():
		return nil
	}
}
