package state

// ChangeKind says what happened to a key.
type ChangeKind uint8

// The kinds of change; numbers are those of kv.v1.ChangeKind.
const (
	ChangePut ChangeKind = 1
	// ChangeDelete is also that of a key which did not exist: a plain delete
	// reads nothing.
	ChangeDelete ChangeKind = 2
	ChangeExpire ChangeKind = 3
	// ChangeDeadline: the deadline was set or removed, the value is the same.
	ChangeDeadline ChangeKind = 4
	// ChangeCollection creates a collection or changes its elements. Its value is a collection.Patch.
	ChangeCollection ChangeKind = 5
	// ChangeFlush deletes all keys that have the database and the slot of its key; see FlushOf.
	ChangeFlush ChangeKind = 6
)

// Change is what one applied write did to one key. All changes of an atomic
// group have the same version.
type Change struct {
	Kind ChangeKind
	// Ephemeral, of a put or deadline, says that the key is ephemeral afterwards.
	Ephemeral bool
	Version   uint64
	Expires   uint64 // of a put, deadline or collection: shard time in µs, 0 for never
	Key       []byte
	Value     []byte   // of a put or collection
	Txn       *TxnMark // nil unless a transaction wrote several slots
	// Previous is the string that the key held, with Version 0 if the key was absent. It is nil if that was
	// not recorded; see Entry.Previous.
	Previous *Value
}

// previousOverhead is about the size of a Value.
const previousOverhead = 48

// Bytes is the memory that the change refers to.
func (c *Change) Bytes() int { return len(c.Key) + len(c.Value) + c.PreviousBytes() }

// PreviousBytes is the part of Bytes that the previous value takes.
func (c *Change) PreviousBytes() int {
	if c.Previous == nil {
		return 0
	}
	return previousOverhead + len(c.Previous.Data)
}

// Changes are the changes of the last entry applied, in the order of their
// versions. The slice is the caller's until the next entry is applied. Keys and
// values alias the entry's data or memory that nobody else has: who keeps them
// keeps the data.
func (m *Machine) Changes() []Change { return m.changes }

// changed notes a change before it is written. An error of the store stops the machine, which applyOps notices.
func (m *Machine) changed(store Records, c Change) {
	m.changes = append(m.changes, c)
	_ = m.fail(m.recordPrevious(store, m.changes[len(m.changes)-1:]))
}
