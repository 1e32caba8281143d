package collection

import (
	"bytes"
	"slices"
)

// This file has what a shard does for commands that run elsewhere first (docs/design/scripts.md).

var (
	recordsSpec = &Spec{"records", -5, 0, None, readRecords}
	typeSpec    = &Spec{"type", 2, 0, None, func(r *run, _ [][]byte) Reply { return integer(int(r.head.Type)) }}
)

// AnySuccess is the value of Command.Expect that accepts every reply but an error. It must not be modified.
var AnySuccess = []byte{0}

func (v Reply) meets(expect []byte) bool {
	if bytes.Equal(expect, AnySuccess) {
		return v.Kind != KindError
	}
	return bytes.Equal(v.Digest(), expect)
}

// RequireType returns a command that fails with ErrUnexpected unless the key has a type.
func RequireType(t Type) *Command { return &Command{Spec: typeSpec, Expect: integer(int(t)).Digest()} }

// readRecords takes triples of a start, an end and a limit, which is negative for a reverse walk and 0 for
// the single record at the start. It returns the collection's ID, and then arrays for as many triples as fit a
// page. Each says whether it is complete, followed by keys and values.
func readRecords(r *run, args [][]byte) Reply {
	r.requireArity(len(args)%3 == 0)
	id, size := r.head.ID, 0
	parts := []Reply{bulk(id[:])}
	for ; len(args) > 0 && size < pageBytes && r.spendSteps(accessSteps, nil, nil); args = args[3:] {
		s, limit := span{args[0], args[1]}, r.integer(args[2])
		items, more := []Reply{null}, true
		add := func(key, value []byte) {
			e := r.keep(Element{Name: key, Value: value})
			items, size = append(items, nameOf(e), valueOf(e)), size+e.Size()
		}
		if limit == 0 {
			value, found, err := r.getRecord(s.from)
			if r.fail(err); found {
				add(s.from, value)
			}
		} else if !s.empty() {
			r.fail(r.walkRecords(s.from, s.to, limit < 0, func(rec Record) bool {
				if !rec.Deleted {
					add(rec.Key, rec.Value)
				}
				more = r.spendSteps(1, rec.Key, rec.Value) && size < pageBytes && int64(len(items)/2) < max(limit, -limit)
				return more
			}))
		}
		items[0] = boolean(more)
		parts = append(parts, array(items...))
	}
	return array(parts...)
}

// Counts reports whether the command only reads, and replies with one number.
func (s *Spec) Counts() bool {
	return slices.Contains([]string{
		"hlen", "llen", "scard", "zcard", "xlen", "hexists", "hstrlen", "sismember", "zscore", "zcount", "zlexcount", "zrank", "zrevrank",
	}, s.Name)
}
