package command

import (
	"bytes"
	"cmp"
	"iter"
	"math"
	"slices"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/text/redisnum"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

// This file computes sets and sorted sets from others.

// The operators, as they appear in the names of commands.
const union, intersection, difference = "union", "inter", "diff"

// lookupBatch is how many members one command looks up.
const lookupBatch = 1024

// algebra is a command such as SUNION or ZINTERSTORE.
type algebra struct {
	operator               string
	sorted, stores, counts bool

	operands   []operand
	aggregate  func(a, b float64) float64
	withScores bool
	limit      int64
}

type operand struct {
	key    []byte
	weight float64
}

// member is an element of a sorted set, or of a set with the score 1.
type member struct {
	name  []byte
	score float64
}

var aggregates = map[string]func(a, b float64) float64{
	"sum": func(a, b float64) float64 { return zeroIfNaN(a + b) }, "min": math.Min, "max": math.Max,
}

func zeroIfNaN(f float64) float64 {
	if math.IsNaN(f) {
		return 0
	}
	return f
}

func (a algebra) compile(_ *Env, args [][]byte) Plan {
	keys, options, problem := a.split(args)
	if problem.IsError() {
		return result(problem)
	}
	for _, key := range keys {
		a.operands = append(a.operands, operand{key, 1})
	}
	if a, problem = a.withOptions(options); problem.IsError() && !a.sorted {
		return result(problem)
	}
	return apply(func(v *View) protocol.Value {
		for _, key := range keys {
			if it := v.peek(key); it.exists && it.kind != collection.Set && (!a.sorted || it.kind != collection.SortedSet) {
				return ErrWrongType
			}
		}
		if problem.IsError() { // Redis checks the types of sorted sets first
			return problem
		}
		switch members := a.compute(v); {
		case a.counts:
			return protocol.Int(min(int64(len(members)), cmp.Or(a.limit, math.MaxInt64)))
		case a.stores:
			return v.storeMembers(args[1], members, a.sorted)
		default:
			return a.reply(members)
		}
	})
}

func (a algebra) split(args [][]byte) (keys, options [][]byte, problem protocol.Value) {
	rest := args[1:]
	if a.stores {
		rest = rest[1:]
	}
	if !a.sorted && !a.counts {
		return rest, nil, protocol.Null
	}
	switch n, valid := protocol.ParseInt(rest[0]); {
	case valid && 0 < n && n < int64(len(rest)):
		return rest[1 : 1+n], rest[1+n:], protocol.Null
	case !a.sorted && (!valid || n < 1):
		return nil, nil, errNumKeys
	case !a.sorted:
		return nil, nil, protocol.Errorf("ERR Number of keys can't be greater than number of args")
	case !valid:
		return nil, nil, ErrNotInteger
	case n < 1:
		return nil, nil, protocol.Errorf("ERR at least 1 input key is needed for '%s' command", lower(args[0]))
	}
	return nil, nil, ErrSyntax
}

func (a algebra) withOptions(args [][]byte) (algebra, protocol.Value) {
	weighs, valid := a.operator != difference && !a.counts, false
	for a.aggregate = aggregates["sum"]; len(args) > 0; args = args[1:] {
		switch word := lower(args[0]); {
		case word == "weights" && weighs && len(args) > len(a.operands):
			for i := range a.operands {
				args = args[1:]
				if a.operands[i].weight, valid = redisnum.ParseDouble(args[0]); !valid {
					return a, protocol.Errorf("ERR weight value is not a float")
				}
			}
		case word == "aggregate" && weighs && len(args) > 1 && aggregates[lower(args[1])] != nil:
			a.aggregate, args = aggregates[lower(args[1])], args[1:]
		case word == "withscores" && !a.stores && !a.counts:
			a.withScores = true
		case word == "limit" && a.counts && len(args) > 1:
			args = args[1:]
			if a.limit, valid = protocol.ParseInt(args[0]); !valid || a.limit < 0 {
				return a, protocol.Errorf("ERR LIMIT can't be negative")
			}
		default:
			return a, ErrSyntax
		}
	}
	return a, protocol.Null
}

// compute reads all of the smallest operand of an intersection, or of the first one of a difference, and only
// looks its members up in the others.
func (a algebra) compute(v *View) (members []member) {
	operands := slices.Clone(a.operands)
	if a.operator != difference { // Redis adds scores in this order too
		size := func(o operand) uint64 { return v.byKey[string(o.key)].describe().GetElements() }
		slices.SortStableFunc(operands, func(x, y operand) int { return cmp.Compare(size(x), size(y)) })
	}
	if a.operator == union {
		return a.unite(v, operands)
	}
	if a.limit == 0 {
		return a.filter(v, v.membersOf(operands[0]), operands[1:])
	}
	for page := range v.pagesOf(operands[0].key, a.limit) {
		members = append(members, a.filter(v, page, operands[1:])...)
		if int64(len(members)) >= a.limit {
			break
		}
	}
	return members
}

// filter returns the members that an intersection with the others keeps, or a difference.
func (a algebra) filter(v *View, members []member, others []operand) []member {
	for _, o := range others {
		var kept []member
		for i, score := range v.scoresIn(o.key, members) {
			if m, found := members[i], !math.IsNaN(score); found && a.operator == intersection {
				if combined := a.aggregate(m.score, score*o.weight); !math.IsNaN(combined) {
					m.score = combined
				}
				kept = append(kept, m)
			} else if !found && a.operator == difference {
				kept = append(kept, m)
			}
		}
		members = kept
	}
	return members
}

func (a algebra) unite(v *View, operands []operand) (members []member) {
	positions := make(map[string]int)
	for _, o := range operands {
		for _, m := range v.membersOf(o) {
			if i, seen := positions[string(m.name)]; seen {
				members[i].score = a.aggregate(members[i].score, m.score)
			} else {
				positions[string(m.name)] = len(members)
				members = append(members, m)
			}
		}
	}
	return members
}

func (a algebra) reply(members []member) protocol.Value {
	reply := protocol.Set()
	if a.sorted {
		reply = protocol.Array()
		slices.SortFunc(members, func(x, y member) int { return cmp.Or(cmp.Compare(x.score, y.score), bytes.Compare(x.name, y.name)) })
	}
	for _, m := range members {
		if reply.Items = append(reply.Items, protocol.Bulk(m.name)); a.withScores {
			reply.Kind, reply.Items = protocol.KindPairs, append(reply.Items, protocol.Value{Kind: protocol.KindDouble, Text: redisnum.FormatDouble(m.score)})
		}
	}
	return reply
}

func (v *View) membersOf(o operand) (members []member) {
	if v.byKey[string(o.key)].kind == collection.Set {
		for _, name := range v.call("smembers", o.key).Items {
			members = append(members, member{name.Text, o.weight})
		}
		return members
	}
	for pair := range slices.Chunk(v.call("zrange", o.key, decimal(0), decimal(-1), []byte("withscores")).Items, 2) {
		members = append(members, member{pair[0].Text, zeroIfNaN(scoreIn(pair[1]) * o.weight)})
	}
	return members
}

// pagesOf yields the members of a key without their scores, in pages that grow from a size.
func (v *View) pagesOf(key []byte, size int64) iter.Seq[[]member] {
	scan, width := "zscan", 2
	if v.byKey[string(key)].kind == collection.Set {
		scan, width = "sscan", 1
	}
	return func(yield func([]member) bool) {
		cursor := decimal(0)
		for count := min(size, lookupBatch); ; count = min(2*count, lookupBatch) {
			reply := v.call(scan, key, cursor, []byte("count"), decimal(count))
			if reply.IsError() {
				return
			}
			var page []member
			for element := range slices.Chunk(reply.Items[1].Items, width) {
				page = append(page, member{name: element[0].Text})
			}
			cursor = reply.Items[0].Text
			if !yield(page) || string(cursor) == "0" {
				return
			}
		}
	}
}

// scoresIn returns the scores that members have in a key, with NaN for those that it lacks.
func (v *View) scoresIn(key []byte, members []member) (scores []float64) {
	lookUp := "zmscore"
	if v.byKey[string(key)].kind == collection.Set {
		lookUp = "smismember"
	}
	for batch := range slices.Chunk(members, lookupBatch) {
		names := make([][]byte, len(batch))
		for i, m := range batch {
			names[i] = m.name
		}
		for _, reply := range v.call(lookUp, key, names...).Items {
			scores = append(scores, scoreIn(reply))
		}
	}
	return scores
}

// scoreIn converts a reply of ZSCORE or SISMEMBER.
func scoreIn(reply protocol.Value) float64 {
	if reply.Int == 1 {
		return 1
	}
	if score, valid := redisnum.ParseDouble(reply.Text); valid {
		return score
	}
	return math.NaN()
}

// storeMembers replaces a key, and replies with the number of members.
func (v *View) storeMembers(key []byte, members []member, sorted bool) protocol.Value {
	if len(members) == 0 {
		v.do(Remove(key))
		return protocol.Int(0)
	}
	patch := collection.Patch{Type: collection.Set, Elements: make([]collection.Element, len(members))}
	for i, m := range members {
		if patch.Elements[i].Name = m.name; sorted {
			patch.Type, patch.Elements[i].Value = collection.SortedSet, collection.ScoreValue(zeroIfNaN(m.score))
		}
	}
	v.write(key, item{})
	for page := range patch.Pages() {
		v.command(key, page.Command(), false)
	}
	return protocol.Int(len(members))
}

func zrangestore(_ *Env, args [][]byte) Plan {
	// ZRANGE refuses an empty option in place of WITHSCORES, unless an earlier option is wrong too.
	if i := slices.IndexFunc(args[5:], func(arg []byte) bool { return Is(arg, "withscores") }); i >= 0 {
		args = slices.Clone(args)
		args[5+i] = nil
	}
	return apply(func(v *View) protocol.Value {
		names := v.call("zrange", args[2], args[3:]...) // BYLEX cannot return the scores
		if names.IsError() {
			return names
		}
		members := make([]member, len(names.Items))
		for i, name := range names.Items {
			members[i].name = name.Text
		}
		for i, score := range v.scoresIn(args[2], members) {
			members[i].score = score
		}
		return v.storeMembers(args[1], members, true)
	})
}
