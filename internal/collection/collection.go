package collection

import (
	"cmp"
	"errors"
	"iter"
	"slices"
)

// The errors of this package. The texts of the first two are meant for users.
var (
	ErrWrongType  = errors.New("the key holds another type of value")
	ErrOverBudget = errors.New("the command would visit, return or change too many elements")
	// ErrUnexpected means that a command did not have the reply that it names in Expect.
	ErrUnexpected = errors.New("the collection has changed")
	// ErrInconsistent means that the store is damaged, or that it is from another moment than the head.
	ErrInconsistent = errors.New("the records of the collection do not match its head")
	ErrMalformed    = errors.New("malformed collection data")
)

// Store reads the records of one collection. The slices that it passes on are valid until its next call.
type Store interface {
	Get(key []byte) (value []byte, found bool, err error)
	// Walk visits the records in [from, to) until visit returns false. Visit does not use the store.
	Walk(from, to []byte, reverse bool, visit func(key, value []byte) bool) error
}

// Collection is the content of one key, with the changes that commands have made in memory. It refers to
// their arguments, which must not be modified.
type Collection struct {
	head    Head
	records overlay
	changes Patch
	// joinedBytes is the growth by groups and consumers; see chargeJoin.
	joinedBytes int
	indexState
}

// Open returns the collection with a head. For an absent key, the head is zero and the store is not used.
func Open(head Head, store Store) *Collection {
	if head.Type == None || head.Inline() {
		store = nil
	}
	return &Collection{head: head, records: overlay{base: store}, indexState: newIndexState(&head, store)}
}

// Head returns the current head. Its ID is zero if the collection is inline or got its records in memory,
// and then none of the stored records belong to it.
func (c *Collection) Head() Head { return c.head }

// Clone returns an independent copy in constant time.
func (c *Collection) Clone() *Collection {
	clone := &Collection{head: c.head, records: c.records.clone(), changes: c.changes, indexState: c.indexState.clone()}
	clone.joinedBytes = c.joinedBytes
	clone.changes.Elements = slices.Clip(c.changes.Elements)
	return clone
}

// Written yields the records that commands have written or deleted.
func (c *Collection) Written() iter.Seq[Record] { return c.records.all }

// TakePatch returns the changes to an existing collection since the last call.
func (c *Collection) TakePatch() Patch {
	p := c.changes
	p.Type, p.Incomplete, p.LastID, c.changes = c.head.Type, c.head.Incomplete, c.head.LastID(), Patch{}
	return p
}

// Run runs a command at a shard time in µs, and adds its work to cost. Mistakes in the arguments are error
// replies. After any error but ErrWrongType, the collection must be discarded (CO2).
func (c *Collection) Run(cmd *Command, now uint64, cost *Cost) (reply Reply, changed bool, err error) {
	return c.RunPart(cmd, now, cost, Cost{})
}

// RunPart is Run for a part of a transaction that will be repeated alone. What the other parts have added to
// the cost counts against the budget, but does not change what a successful command does (CO1).
func (c *Collection) RunPart(cmd *Command, now uint64, cost *Cost, others Cost) (reply Reply, changed bool, err error) {
	r := run{Collection: c, cmd: cmd, rules: c.head.rulesFor(cmd), now: cmp.Or(cmd.Time, now), cost: *cost, others: others}
	r.covered = cost.Returned
	r.confine(func() {
		reply = cmd.Spec.run(&r, cmd.Args)
		r.settle()
	})
	if text, refused := errors.AsType[refusal](r.err); refused {
		reply, r.err = Reply{Kind: KindError, Text: []byte(text)}, nil
	}
	if cmd.Expect != nil && r.err == nil {
		if !reply.meets(cmd.Expect) {
			r.fail(ErrUnexpected)
		}
		reply = null
	}
	*cost = r.cost
	return reply, r.changed, r.err
}

// RunOnString is Run for a key that holds a string. It returns the error reply of a command whose
// arguments are refused before the type is checked, and otherwise ErrWrongType.
func RunOnString(cmd *Command) (Reply, error) {
	reply, _, err := Open(Head{Type: lastType + 1}, nil).Run(cmd, 0, new(Cost))
	return reply, err
}

// run is a command in progress. It keeps the first error, after which nothing is read or written, so
// commands need not check every step. They check all their arguments before they change anything (CO2).
type run struct {
	*Collection
	cmd       *Command
	rules     Rules
	now       uint64
	cost      Cost
	others    Cost // see RunPart
	covered   int  // the value of cost.Returned up to which nothing needs to be reserved
	err       error
	changed   bool
	rehearses bool      // see fits
	inStore   bool      // a panic now would be the store's
	inline    []Element // see inlined
	// The first or last element was removed, so that the bound in the head may be loose.
	lowRemoved, highRemoved bool
}

// refusal is the text of an error reply.
type refusal string

func (r refusal) Error() string { return string(r) }

// fail returns a placeholder for the reply, which Run replaces.
func (r *run) fail(err error) Reply {
	if r.err == nil {
		r.err = err
	}
	return null
}

// exists checks the type, and reports whether the command can go on with an existing collection.
func (r *run) exists() bool {
	if t := r.head.Type; t != None && t != r.cmd.Spec.Type || r.head.Incomplete {
		r.fail(ErrWrongType)
	}
	return r.err == nil && r.head.Type != None
}

// open is exists for a command that creates the collection. It is dropped again if it stays empty.
func (r *run) open() bool {
	if !r.exists() && r.err == nil {
		r.create(r.cmd.Spec.Type)
	}
	return r.err == nil
}

func (r *run) create(t Type) {
	*r.Collection = Collection{head: Head{Type: t}, changes: Patch{Replace: true}}
	if t == Stream {
		r.head.low = string(StreamID{}.Name())
		r.head.high, r.changed = r.head.low, true
	}
}

// clear removes all elements of a list or sorted set in constant time.
func (r *run) clear() { *r.Collection, r.changed = Collection{}, true }

// settle ends a command. Only a stream, a namespace or an incomplete collection exists without elements.
func (r *run) settle() {
	r.settleInline()
	switch {
	case r.head.Type == Namespace:
	case r.head.Count > 0:
		r.tightenBounds()
	case r.head.Type != Stream && !r.head.Incomplete:
		*r.Collection = Collection{}
	}
	r.settleIndex()
}

// length is HLEN, LLEN, SCARD, ZCARD and XLEN.
func length(r *run, _ [][]byte) Reply {
	r.exists()
	return integer(r.head.Count)
}
