package leadermodel

const (
	leaseTicks = 1                       // on the holder's clock
	driftTicks = 1                       // what that clock may lose meanwhile
	holdTicks  = leaseTicks + driftTicks // on a successor's clock
)

// mutant names the rule that a model breaks.
type mutant string

const (
	correct           mutant = ""
	noWait            mutant = "a new leader does not wait"
	noMargin          mutant = "the wait does not allow for drift"
	earlyLook         mutant = "the switch is read before the first entry is applied"
	countFromAnswer   mutant = "a lease counts from the end of its round"
	noQuorum          mutant = "a round needs no majority"
	useBeforeCommit   mutant = "the lease is used before the switch is committed"
	anySwitchEnables  mutant = "an outdated switch enables the lease"
	useAfterOff       mutant = "the lease is used after proposing to turn it off"
	offWhileWaiting   mutant = "a leader that is still waiting turns the switch off"
	splitWhileWaiting mutant = "a leader that is still waiting splits the shard"
	splitKeepsLease   mutant = "a split does not give the lease up"
	ignoreWrites      mutant = "a read ignores writes in flight"
	hastyRecovery     mutant = "a recovery trusts the survivor's switch"
	frozenClock       mutant = "the holder's clock stops"
)

type entry uint8

const (
	none entry = iota
	write
	on
	outdatedOn // its proposer has given the lease up since
	off
	split
)

// shard is the replicated state.
type shard struct {
	version uint8
	leased  bool // the switch
	split   bool // the key belongs to another shard
}

func (s *shard) apply(e entry) {
	switch e {
	case write:
		if !s.split {
			s.version++
		}
	case on, outdatedOn, off:
		s.leased = e != off
	case split:
		s.split = true
	}
}

type phase uint8

const (
	unelected phase = iota
	elected         // its first entry is not committed
	waiting
	ready
)

// leader is one leadership. Its timers count down in real time.
type leader struct {
	phase   phase
	known   shard
	enabled bool
	writes  uint8 // in flight
	wait    uint8
	lease   uint8
	round   round
}

type round struct {
	open, confirmed bool
	lease           uint8 // what is left of the lease that it would give
}

func (l *leader) servesRead(mu mutant) bool {
	return l.enabled && l.lease > 0 && !l.known.split && (l.writes == 0 || mu == ignoreWrites)
}

type state struct {
	committed shard
	tail      [3]entry
	term      uint8 // the index of the newest leader
	leaders   [3]leader
	lost      bool  // the quorum, so that the shard is being recovered
	recovery  uint8 // how long the recovery still waits
	proposals uint8 // how many more the search allows
}
