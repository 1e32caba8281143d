package collection

import (
	"encoding/binary"
	"math"
	"slices"
)

// Flags describe a command.
type Flags uint16

// The flags.
const (
	Adds    Flags = 1 << iota // it may add or change elements
	Removes                   // it changes the collection only by removing elements, or as a consumer group does
	Pops                      // it returns the elements that it removes
	Random                    // it uses Command.Seed
	Scans                     // it returns a cursor and a page, and leaves MATCH to its caller
	Since5                    // it needs Rules5
)

// Spec defines a command.
type Spec struct {
	Name string
	// Arity counts the name and the key too, as in Redis. A negative number is a minimum.
	Arity int
	Flags Flags
	Type  Type // None for the commands that Redis does not have, which work on all types
	run   func(r *run, args [][]byte) Reply
}

// Writes reports whether the command may change the collection.
func (s *Spec) Writes() bool { return s.Flags&(Adds|Removes) != 0 }

func (s *Spec) accepts(args int) bool { return args+2 == s.Arity || s.Arity < 0 && args+2 >= -s.Arity }

// Specs lists the Redis commands. It must not be modified.
var Specs = slices.Concat(hashCommands, listCommands, setCommands, sortedSetCommands, streamCommands, groupCommands)

var specsByName = func() map[string]*Spec {
	byName := make(map[string]*Spec)
	for _, s := range slices.Concat(Specs, renameCommands, namespaceCommands, []*Spec{patchSpec, pageSpec, readGroupSpec, undeliveredSpec, recordsSpec, typeSpec, usageSpec, awaitIndexSpec}) {
		byName[s.Name] = s
	}
	return byName
}()

// Command is a request for one collection.
type Command struct {
	Spec *Spec
	Args [][]byte // those after the key; the spec accepts their number
	Seed uint64
	// Time, unless it is 0, is used instead of the shard's time in µs.
	Time uint64
	// Expect, if set, is the Digest of the reply that the command must have. Its reply is then null. A
	// transaction or script that ran elsewhere commits by repeating its commands this way.
	Expect []byte
	// Rules is not encoded. Whoever runs the command sets it, from the log entry or to NewestRules.
	Rules Rules
	// RaftTerm is not encoded. It is that of the log entry, or 0 if the entry's rules give namespaces no terms.
	RaftTerm uint64
	// Patient is not encoded either. It lets a read that holds up no shard walk far before ErrUnindexed.
	Patient bool
	// Replaced is not encoded. It is the head that was deleted for a patch with Replace, or the last one of a
	// removed namespace, if any.
	Replaced *Head
	// Reserve, if set, is asked for the bytes that a read counts as returned, before the read holds them.
	// Such a read also fails as soon as its reply is known to exceed the budget. That changes its cost, so
	// the state machine never sets this (CO1).
	Reserve func(bytes int) error
}

// NewCommand returns the command with a name in lower case. It panics if there is none with so many
// arguments, so the name must not come from a user.
func NewCommand(name string, args ...[]byte) *Command {
	spec := specsByName[name]
	if spec == nil || !spec.accepts(len(args)) {
		panic("collection: invalid use of the command " + name)
	}
	return &Command{Spec: spec, Args: args}
}

// maxArgs bounds the arguments of a command.
const maxArgs = 1 << 16

// Encode returns the form in requests and in the log: name, seed, time, expected digest, the number of
// arguments, and those. Numbers are uvarints, and bytes follow their length.
func (c *Command) Encode() []byte {
	size := len(c.Spec.Name) + len(c.Expect) + 3*binary.MaxVarintLen64
	for _, arg := range c.Args {
		size += binary.MaxVarintLen32 + len(arg)
	}
	b := appendField(make([]byte, 0, size), c.Spec.Name)
	b = appendField(binary.AppendUvarint(binary.AppendUvarint(b, c.Seed), c.Time), c.Expect)
	b = binary.AppendUvarint(b, uint64(len(c.Args)))
	for _, arg := range c.Args {
		b = appendField(b, arg)
	}
	return b
}

// header reads a command up to its arguments, and returns their number.
func (d *decoder) header() (c Command, args int) {
	c = Command{Spec: specsByName[string(d.field())], Seed: d.uvarint(math.MaxUint64), Time: d.uvarint(math.MaxUint64)}
	if expect := d.field(); len(expect) > 0 {
		c.Expect = expect
	}
	if args = d.count(); c.Spec == nil || args > maxArgs || !c.Spec.accepts(args) {
		d.fail()
		return Command{}, 0
	}
	return c, args
}

// DecodeCommand is the inverse of Encode. The command aliases b.
func DecodeCommand(b []byte) (*Command, error) {
	d := decoder{rest: b}
	c, args := d.header()
	c.Args = make([][]byte, args)
	for i := range c.Args {
		c.Args[i] = d.field()
	}
	if !d.done() {
		return nil, ErrMalformed
	}
	return &c, nil
}

// Check validates an encoded command, and returns the size of its largest value. It allocates only for a
// patch.
func Check(b []byte) (largest int, err error) {
	d := decoder{rest: b}
	c, args := d.header()
	for range args {
		if arg := d.field(); c.Spec != patchSpec {
			largest = max(largest, len(arg))
		} else if p, err := decodePatch(arg, MaxBytes); err == nil { // as older replicas do
			largest = p.Largest()
		} else {
			return 0, err
		}
	}
	if !d.done() {
		return 0, ErrMalformed
	}
	return largest, nil
}

// SpecOf returns the definition of an encoded command, or nil if it is unknown.
func SpecOf(b []byte) *Spec { return specsByName[string((&decoder{rest: b}).field())] }

// FlagsOf returns the flags of an encoded command, or none if it is unknown.
func FlagsOf(b []byte) Flags {
	if spec := SpecOf(b); spec != nil {
		return spec.Flags
	}
	return 0
}

// MaxReturned returns how many elements the reply to an encoded command can have, but at most limit.
func MaxReturned(b []byte, limit int) int {
	d := decoder{rest: b}
	switch c, args := d.header(); {
	case c.Spec == nil, c.Expect != nil, c.Spec.Writes() && c.Spec.Flags&Pops == 0:
		return 0
	case c.Spec.Writes() && args == 0:
		return 1
	}
	return limit
}
