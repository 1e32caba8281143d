package script

import "sync"

// waitingRoom divides memory among the runs that wait for reads, so that a silent shard leaves room for the
// scripts of the others (P8). The runs that wait for the same shards may use about as much as is still free.
type waitingRoom struct {
	capacity int

	mu       sync.Mutex
	used     int
	byShards map[string]int
}

// seat is the part of one run, from its first read to its end. It is zero before that.
type seat struct {
	shards string
	bytes  int
}

// largestSeats is how many runs of any size fit the room. One large run must not make it look full.
const largestSeats = 4

// take exchanges the seat of a run for one among those that wait for some shards, or returns false.
func (r *waitingRoom) take(s *seat, shards string, memory int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	isNew := s.bytes == 0
	r.leaveLocked(s)
	own, share := r.byShards[shards], r.capacity-r.used
	if isNew { // it has less work to lose than the runs that it would displace
		share /= 2
	}
	if own > 0 && own >= share {
		return false
	}
	*s = seat{shards, min(memory, r.capacity/largestSeats)}
	r.used += s.bytes
	r.byShards[shards] += s.bytes
	return true
}

func (r *waitingRoom) leave(s *seat) {
	if s.bytes == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.leaveLocked(s)
}

func (r *waitingRoom) leaveLocked(s *seat) {
	r.used -= s.bytes
	r.byShards[s.shards] -= s.bytes
	if r.byShards[s.shards] == 0 {
		delete(r.byShards, s.shards)
	}
	*s = seat{}
}
