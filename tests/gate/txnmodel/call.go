package txnmodel

// Each slot has one key.
const (
	x = iota
	y
	z
	slots
)

var keyNames = [slots]string{"x", "y", "z"}

// values has a number for each key. Zero means that the key is absent.
type values [slots]uint8

// slotSet has one bit per slot.
type slotSet uint8

func only(slot int) slotSet         { return 1 << slot }
func (s slotSet) has(slot int) bool { return s&only(slot) != 0 }

// first returns the lowest slot of a set that is not empty.
func (s slotSet) first() (slot int) {
	for !s.has(slot) {
		slot++
	}
	return slot
}

func (s slotSet) all(yield func(int) bool) {
	for slot := range slots {
		if s.has(slot) && !yield(slot) {
			return
		}
	}
}

// leaf is what a branch does with one key.
type leaf struct {
	reads, writes, adds bool
	operand             uint8
}

var (
	get    = leaf{reads: true}
	remove = put(0)
)

func put(value uint8) leaf { return leaf{writes: true, operand: value} }
func add(delta uint8) leaf { return leaf{reads: true, writes: true, adds: true, operand: delta} }

func (l leaf) apply(value uint8) uint8 {
	switch {
	case l.adds:
		return value + l.operand
	case l.writes:
		return l.operand
	}
	return value
}

type branch [slots]leaf

func (b branch) keys() (all, written slotSet) {
	for slot, l := range b {
		if l != (leaf{}) {
			all |= only(slot)
		}
		if l.writes {
			written |= only(slot)
		}
	}
	return all, written
}

// kind selects the part of the protocol that executes a call.
type kind uint8

const (
	transaction kind = iota
	write            // of one key
	expiry           // of one key, by its shard
	linearizableGet
	sessionGet
	getAtomic
	backup
	scan        // a consistent one
	reconciling // a transaction from Begin that only reads
)

var kindNames = [...]string{"txn", "write", "expiry", "get", "session", "atomic", "backup", "scan", "begin"}

// call is a request of a client. Every kind has the meaning of a transaction.
type call struct {
	kind            kind
	compared        slotSet
	equals          values
	then, otherwise branch
	onOutdated      onOutdated
	retried         bool // a second attempt may begin under the same request id
	follows         bool // it starts after the previous call has been answered

	// A transaction with a range is an Update that has scanned it, unless ifEmpty is set. It is not retried.
	span      slotSet // the keys of its range
	ifEmpty   bool    // it compares the range with Empty
	laterPage slotSet // the keys of a scan's second page
	window    slotSet // the part of the span that a View reads only after its first check
	holds     bool    // it first asks for a hold on its range

	reads []txRead // of a reconciling transaction
	warm  bool     // its client may have seen shard versions before it began
}

func (c *call) keys() slotSet {
	then, _ := c.then.keys()
	otherwise, _ := c.otherwise.keys()
	return c.compared | then | otherwise
}

func (c *call) written() slotSet {
	_, then := c.then.keys()
	_, otherwise := c.otherwise.keys()
	return then | otherwise
}

func (c *call) mayWrite(slot int) bool { return c.then[slot].writes || c.otherwise[slot].writes }

func (c *call) branch(failed bool) *branch {
	if failed {
		return &c.otherwise
	}
	return &c.then
}

// answer is what a client learns from a call that was applied.
type answer struct {
	failed bool // a compare did not hold
	read   values
}

// evaluate returns the answer of the call, given the values of the keys in known and in its range.
func (c *call) evaluate(v values, known slotSet, inRange values) (a answer) {
	for slot := range c.span.all {
		a.failed = a.failed || c.ifEmpty && inRange[slot] != 0
	}
	for slot := range (c.compared & known).all {
		a.failed = a.failed || v[slot] != c.equals[slot]
	}
	for slot, l := range c.branch(a.failed) {
		if c.span.has(slot) && !a.failed {
			a.read[slot] = inRange[slot]
		}
		if l.reads {
			a.read[slot] = v[slot]
		}
	}
	return a
}
