package leasemodel

// A client relies on a lease for leaseTicks, and a leader honors it for holdTicks.
const (
	leaseTicks = 1
	holdTicks  = leaseTicks + 1
)

// state is the whole system. It is comparable, and finished work is zeroed so that equivalent states
// are equal.
type state struct {
	committed shard
	term      uint8 // the index of the leader that was elected last
	leaders   [2]leader
	clients   [2]client
	streams   [2]stream
	gets      [2]get
	left      budget
}

// budget bounds how often each event may still happen.
type budget struct {
	gets, renewals, writes, prefixChanges, endings, breaks, failovers, splits uint8
	ttl                                                                       bool // writes may set one
}

// shard is the replicated state.
type shard struct {
	version            uint8 // of the key
	ttl, prefix, moved bool
}

// entry is an entry of the log.
type entry uint8

const (
	none entry = iota
	put
	putWithTTL
	forgottenPut // a put that the table does not count as in flight
	sweep
	addPrefix
	removePrefix
	split
)

func (s *shard) apply(e entry) {
	switch {
	case e == addPrefix, e == removePrefix:
		s.prefix = e == addPrefix
	case e == split:
		s.moved = true
	case !s.moved && (e != sweep || s.ttl):
		s.version, s.ttl = s.version+1, e == putWithTTL
	}
}

// leader is one leadership with its lease.Table.
type leader struct {
	opened, closed               bool
	grace                        uint8 // ticks left
	inherited, granting, guarded bool  // whether the table's list of that name has the prefix
	applied                      shard
	log                          [6]entry // proposed and not applied yet
	commits                      uint8    // how many of those are committed
}

// client is the key's entry in a readcache.Cache, and the clock.
type client struct {
	version       uint8
	stream, lease uint8 // lease is zero if the entry has none
	steady        uint8 // ticks before the clock may stand still again
}

// stream is both ends of a stream and the lease messages between them. Leases and callbacks are
// numbered from 1, and a callback's number stands for the sequence number of its revocation.
type stream struct {
	client, leader uint8
	broken         bool

	holder  holder
	held    held
	renewal renewal

	// Each is the subject of a message in flight, or zero. A later message subsumes an earlier one.
	revoke, acknowledge uint8 // a callback
	end, release        uint8 // a lease
}

// holder is the leader's end of a stream: a lease.Holder with its latest lease and callback.
type holder struct {
	lease, left                  uint8 // left is zero once the lease is dropped
	ending                       bool
	callback                     uint8
	registered, granted, revoked bool
}

// held is the client's end of a stream: a leasing.Held.
type held struct {
	lease, left uint8
	ended       bool
	unnoticed   bool // the lease has lapsed, but a cached clock does not show it yet
}

// phase is the last step that a get or a renewal has taken.
type phase uint8

const (
	idle      phase = iota
	sent            // by the client
	claimed         // the lease is extended
	confirmed       // by a ReadIndex round
	read            // from the applied state
	answered        // by the leader
	received        // by the stream's reader, but not in the cache yet
)

type get struct {
	phase                   phase
	stream, lease, callback uint8
	left                    uint8 // of leaseTicks, from when it was sent
	saw                     shard
	overtaken               bool // by a revocation
}

type renewal struct {
	phase       phase
	lease, left uint8
}

// hit reports whether a client would serve the key from its cache (Cache.Leased).
func (s *state) hit(i int) bool {
	c := s.clients[i]
	h := s.streams[c.stream].held
	return c.lease != 0 && c.lease == h.lease && (h.left > 0 || h.unnoticed)
}
