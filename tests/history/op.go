package history

import (
	"fmt"
	"strings"
	"time"

	"github.com/ringfort/ringfort/shardmap"
)

// Kind is what an operation does.
type Kind string

// The operations.
const (
	Put     Kind = "put"
	Get     Kind = "get"
	Delete  Kind = "delete"
	Add     Kind = "add"     // of Delta; Sum is the answer
	Expire  Kind = "expire"  // gives the key the deadline TTL
	Persist Kind = "persist" // takes its deadline away
	Txn     Kind = "txn"     // Leaves, all or nothing
	Scan    Kind = "scan"    // of the keys in [From,To); Items is the answer
	Append  Kind = "append"  // leaf of a Txn: Value is put at the end of the list

	// Operations on the queue Key. It has waiting elements, and claimed ones that a worker has not finished.
	Push    Kind = "push"    // adds Value after the waiting elements
	Pop     Kind = "pop"     // removes the first of them, Value; that is empty if there was none
	Claim   Kind = "claim"   // like Pop, but the element becomes a claimed one
	Finish  Kind = "finish"  // removes the claimed element Value; Sum is how often it was there
	Inspect Kind = "inspect" // its two Leaves list the waiting and the claimed elements

	Acquire Kind = "acquire" // of the lock Key; Token is the fencing token
	Release Kind = "release" // by the holder of Token
	Use     Kind = "use"     // of what the lock Key guards, under Token; Refused when the resource says that it is old

	// Messages of a watch. Those of one watch stand in the history in the order in
	// which they came, and Return is when.
	Watch    Kind = "watch"    // begins one, for keys in [From,To); it was set up at Return: what is called later must be told
	Changes  Kind = "changes"  // Events of one Version of one Shard
	Progress Kind = "progress" // everything up to Version of Shard has been told
	Reset    Kind = "reset"    // Items, of all parts, are what there is at Version of Shard; what was known before is void

	// Seen is what a probe saw on some replica: it had applied the shard up to View.
	// So that was committed, and no linearizable read that begins later may be behind.
	Seen Kind = "seen"
)

// Outcome is what its caller was told.
type Outcome string

// The outcomes. What was certainly not applied is kept in the history for people;
// most checkers leave it out.
const (
	Done       Outcome = "done"
	Unknown    Outcome = "unknown"     // it may have been applied, or may be yet
	NotApplied Outcome = "not applied" // and never will be
	Refused    Outcome = "refused"     // decided against: its condition did not hold
)

// Condition is what must hold for a put or delete to be applied.
type Condition string

// The conditions.
const (
	Always    Condition = ""
	IfAbsent  Condition = "absent"
	IfPresent Condition = "present"
	IfVersion Condition = "version" // the key's version is Op.OfVersion
	IfValue   Condition = "value"   // the key's value is Op.OfValue
)

// Level is what the answer to a read promises to reflect.
type Level string

// The levels.
const (
	Linearizable Level = ""
	InSession    Level = "session"
	Bounded      Level = "bounded" // every write acknowledged Op.Bound before the call
	Any          Level = "any"
)

// Op is one operation as its caller saw it, or one message of a watch. Fields that
// mean nothing to the operation are zero.
type Op struct {
	Client  int              `json:"client"`
	Kind    Kind             `json:"kind"`
	Shard   shardmap.ShardID `json:"shard,omitempty"` // the key's; 0 when unknown
	Key     string           `json:"key,omitempty"`
	Value   string           `json:"value,omitempty"`   // written, or read; empty when absent
	Version uint64           `json:"version,omitempty"` // of the answer; 0 when there was none
	View    uint64           `json:"view,omitempty"`    // the shard's last version in the view that answered; 0 when unknown or before its first write
	Call    time.Duration    `json:"call"`              // since the start
	Return  time.Duration    `json:"return"`
	Outcome Outcome          `json:"outcome"`
	Error   string           `json:"error,omitempty"`
	Strange bool             `json:"strange,omitempty"` // the error is none that a fault can bring about

	If        Condition     `json:"if,omitempty"`
	OfVersion uint64        `json:"of_version,omitempty"` // of IfVersion
	OfValue   string        `json:"of_value,omitempty"`   // of IfValue
	TTL       time.Duration `json:"ttl,omitempty"`        // of Put, Expire, Acquire, or of any leaf of Txn; 0 for none
	KeepTTL   bool          `json:"keep_ttl,omitempty"`   // of Put
	Delta     int64         `json:"delta,omitempty"`
	Sum       int64         `json:"sum,omitempty"`

	// Port is set in workloads that use several ports, such as "redis". Their answers, including
	// refusals, need not tell a version.
	Port     string `json:"port,omitempty"`
	Form     string `json:"form,omitempty"`     // of the request, such as "script"; empty for a plain one
	Position int    `json:"position,omitempty"` // in a pipeline, from 1; its operations are recorded in order

	Level   Level         `json:"level,omitempty"` // of Get, Txn without writes and Scan
	Bound   time.Duration `json:"bound,omitempty"`
	Session int           `json:"session,omitempty"`   // what it saw is collected by this session, at any level
	By      string        `json:"served_by,omitempty"` // leader, follower, cache, lease, …
	Node    string        `json:"node,omitempty"`      // that answered: for people
	// AsOf is the shard's version when the state that a lease hit returns was read. A hit has no
	// View, because a lease says nothing about the shard's other keys.
	AsOf uint64 `json:"as_of,omitempty"`

	Leaves []Leaf `json:"leaves,omitempty"` // of Txn
	Items  []Item `json:"items,omitempty"`  // of Scan and Reset

	From    string `json:"from,omitempty"` // of Scan and Watch
	To      string `json:"to,omitempty"`   // empty for no end
	Order   string `json:"order,omitempty"`
	Reverse bool   `json:"reverse,omitempty"`
	Limit   int    `json:"limit,omitempty"`
	Resumed int    `json:"resumed,omitempty"` // how often the Scan was interrupted and went on at a newer view

	Watch   int     `json:"watch,omitempty"`   // which one
	Resumes int     `json:"resumes,omitempty"` // of Watch: it goes on behind the last message of that one, or 0
	Events  []Event `json:"events,omitempty"`  // of Changes
	// Ranges and Only narrow a Watch, if they are set: to parts [from, to) of its range, and to types of event.
	Ranges [][2]string `json:"ranges,omitempty"`
	Only   []EventType `json:"only,omitempty"`

	Token uint64 `json:"token,omitempty"` // of Acquire, Release and Use
}

// Orders of a scan; a scan by slot is in no order that keys alone tell.
const (
	ByKey  = ""
	BySlot = "slot"
)

// Leaf is one part of a transaction.
type Leaf struct {
	Kind  Kind          `json:"kind"` // Append, Get, Put, Delete, Add, Expire, or one with a Range
	Key   string        `json:"key"`
	Value string        `json:"value,omitempty"` // written, read, or put at the end of the list
	List  []string      `json:"list,omitempty"`  // of Get in an append-list workload: what was read
	Delta int64         `json:"delta,omitempty"`
	Sum   int64         `json:"sum,omitempty"`
	TTL   time.Duration `json:"ttl,omitempty"` // of Expire or Put
	Range *Range        `json:"range,omitempty"`
	// Version is that of what was read. A transaction over several slots has no version, so its
	// writes have theirs here: 0 if it was not returned, or was lost after a retry.
	Version uint64 `json:"version,omitempty"`
}

// Item is a key with its value, as a scan or a reset tells it.
type Item struct {
	Shard   shardmap.ShardID `json:"shard,omitempty"`
	Key     string           `json:"key"`
	Value   string           `json:"value,omitempty"`
	Version uint64           `json:"version,omitempty"`
}

// EventType is what happened to a key.
type EventType string

// The events.
const (
	EventPut      EventType = "put"
	EventDelete   EventType = "delete"
	EventExpire   EventType = "expire"
	EventDeadline EventType = "deadline"
)

// Event is what one write did to one key, as a watch tells it.
type Event struct {
	Type     EventType `json:"type"`
	Key      string    `json:"key"`
	Value    string    `json:"value,omitempty"`    // of EventPut
	Previous *string   `json:"previous,omitempty"` // what the key held before, if the watch tells
	Created  *bool     `json:"created,omitempty"`  // whether there was none before, if the watch tells
}

// Writes reports whether the operation changes something if it is applied.
func (op *Op) Writes() bool {
	switch op.Kind {
	case Put, Delete, Add, Expire, Persist, Push, Pop, Claim, Finish:
		return true
	case Txn:
		for i := range op.Leaves {
			if op.Leaves[i].Kind != Get && op.Leaves[i].Range == nil {
				return true
			}
		}
	}
	return false
}

// IsHit reports whether the operation is a read that a client served from its cache under a lease.
func (op *Op) IsHit() bool { return op.By == "lease" && op.Outcome == Done }

// String is the operation on one line, for people.
func (op *Op) String() string {
	s := fmt.Sprintf("[%v %v] client %d: %s", op.Call, op.Return, op.Client, op.Kind)
	if op.Key != "" {
		s += " " + op.Key
	}
	if op.Value != "" {
		s += fmt.Sprintf("=%q", op.Value)
	}
	switch op.If {
	case Always:
	case IfVersion:
		s += fmt.Sprintf(" if version %d", op.OfVersion)
	case IfValue:
		s += fmt.Sprintf(" if value %q", op.OfValue)
	default:
		s += " if " + string(op.If)
	}
	for i := range op.Leaves {
		s += " " + op.Leaves[i].String()
	}
	if op.Kind == Add {
		s += fmt.Sprintf(" %+d: %d", op.Delta, op.Sum)
	}
	if op.Level != Linearizable {
		s += " " + string(op.Level)
	}
	if op.Bound != 0 {
		s += fmt.Sprintf(" %v", op.Bound)
	}
	for _, n := range []struct {
		name  string
		value uint64
	}{{"session", uint64(op.Session)}, {"watch", uint64(op.Watch)}, {"token", op.Token}, {"position", uint64(op.Position)}, {"shard", uint64(op.Shard)}, {"version", op.Version}, {"view", op.View}, {"as of", op.AsOf}} {
		if n.value != 0 {
			s += fmt.Sprintf(" %s %d", n.name, n.value)
		}
	}
	if op.By != "" {
		s += fmt.Sprintf(" by the %s %s", op.By, op.Node)
	}
	if op.Port != "" {
		s += strings.TrimSuffix(" via "+op.Port+" "+op.Form, " ")
	}
	if op.TTL != 0 {
		s += fmt.Sprintf(" ttl %v", op.TTL)
	}
	s += listed("items", op.Items, func(it Item) string { return fmt.Sprintf("%s=%q v%d", it.Key, it.Value, it.Version) })
	s += listed("events", op.Events, func(ev Event) string { return fmt.Sprintf("%s %s=%q", ev.Type, ev.Key, ev.Value) })
	s += ", " + string(op.Outcome)
	if op.Error != "" {
		s += ": " + op.Error
	}
	return s
}

// maxListed bounds how much of a long answer is shown.
const maxListed = 8

func listed[T any](name string, all []T, show func(T) string) string {
	if len(all) == 0 {
		return ""
	}
	s := fmt.Sprintf(" %d %s", len(all), name)
	for i, one := range all {
		if i == maxListed {
			return s + " …"
		}
		s += " " + show(one)
	}
	return s
}

// String is the leaf in the notation of Elle: r x [1 2], append x 3.
func (l *Leaf) String() string {
	switch l.Kind {
	case Get:
		if l.Value != "" {
			return fmt.Sprintf("(r %s %q)", l.Key, l.Value)
		}
		return fmt.Sprintf("(r %s %v)", l.Key, l.List)
	case Add:
		return fmt.Sprintf("(add %s %+d: %d)", l.Key, l.Delta, l.Sum)
	case Scan, Empty, Unchanged:
		return fmt.Sprintf("(%s %v)", l.Kind, l.Range)
	case Count:
		return fmt.Sprintf("(count %v: %d)", l.Range, l.Sum)
	case Expire:
		return fmt.Sprintf("(expire %s %v)", l.Key, l.TTL)
	}
	return fmt.Sprintf("(%s %s %s)", l.Kind, l.Key, l.Value)
}
