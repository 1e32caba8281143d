package access

import "github.com/ringfort/ringfort/internal/lockqueue"

// coverQueueKey reports whether a key is in the queue of a lock that the prefixes cover. A user who
// may take a lock needs no further permission to wait for it.
func (ps prefixes) coverQueueKey(key []byte) bool {
	lock, ok := lockqueue.LockOf(key)
	if ok {
		_, ok = ps.of(lock)
	}
	return ok
}

// coverQueueRange is coverQueueKey for [from, to), which must lie within one queue.
func (ps prefixes) coverQueueRange(from, to []byte) bool {
	lock, _ := lockqueue.LockOf(from)
	return ps.coverQueueKey(from) && prefixes{lockqueue.Prefix(string(lock))}.cover(from, to)
}
