package collection

import (
	"bytes"
	"encoding/binary"
	"math"

	"github.com/ringfort/ringfort/internal/text/redisnum"
)

var sortedSetCommands = []*Spec{
	{"zadd", -4, Adds, SortedSet, zadd(addOptions{})},
	{"zincrby", 4, Adds, SortedSet, zadd(addOptions{incr: true})},
	{"zrem", -3, Removes, SortedSet, removeMembers},
	{"zpopmin", -2, Removes | Pops, SortedSet, zpop(false)},
	{"zpopmax", -2, Removes | Pops, SortedSet, zpop(true)},
	{"zremrangebyrank", 4, Removes, SortedSet, zremrangebyrank},
	{"zremrangebyscore", 4, Removes, SortedSet, zremrange(scoreSpan)},
	{"zremrangebylex", 4, Removes, SortedSet, zremrange(lexSpan)},
	{"zcard", 2, 0, SortedSet, length},
	{"zscore", 3, 0, SortedSet, zscore},
	{"zmscore", -3, 0, SortedSet, zmscore},
	{"zrank", 3, 0, SortedSet, zrank(false)},
	{"zrevrank", 3, 0, SortedSet, zrank(true)},
	{"zcount", 4, 0, SortedSet, zcount(scoreSpan)},
	{"zlexcount", 4, 0, SortedSet, zcount(lexSpan)},
	{"zrange", -4, 0, SortedSet, zrange(rangeOptions{general: true})},
	{"zrevrange", -4, 0, SortedSet, zrange(rangeOptions{reverse: true})},
	{"zrangebyscore", -4, 0, SortedSet, zrange(rangeOptions{by: scoreSpan})},
	{"zrevrangebyscore", -4, 0, SortedSet, zrange(rangeOptions{by: scoreSpan, reverse: true})},
	{"zrangebylex", -4, 0, SortedSet, zrange(rangeOptions{by: lexSpan, lex: true})},
	{"zrevrangebylex", -4, 0, SortedSet, zrange(rangeOptions{by: lexSpan, lex: true, reverse: true})},
	{"zrandmember", -2, Random, SortedSet, randomMembers("withscores", scoreOf)},
	{"zscan", -3, Scans, SortedSet, scan(nameOf, func(e Element) Reply { return bulk(scoreOf(e).Text) })},
}

const (
	scoreBytes = 8
	signBit    = 1 << 63
)

// ScoreValue returns the value of a member with a score, which must not be NaN. Values sort as their scores
// do, and -0 becomes 0.
func ScoreValue(score float64) []byte {
	if score < 0 {
		return binary.BigEndian.AppendUint64(nil, ^math.Float64bits(score))
	}
	return binary.BigEndian.AppendUint64(nil, math.Float64bits(score)|signBit)
}

// ScoreOf is the inverse of ScoreValue.
func ScoreOf(value []byte) float64 {
	bits := binary.BigEndian.Uint64(value)
	if bits&signBit == 0 {
		return math.Float64frombits(^bits)
	}
	return math.Float64frombits(bits &^ signBit)
}

func validScore(value []byte) bool {
	return len(value) == scoreBytes && !math.IsNaN(ScoreOf(value)) && bytes.Equal(ScoreValue(ScoreOf(value)), value)
}

func scoreOf(e Element) Reply {
	return Reply{Kind: KindDouble, Text: redisnum.FormatDouble(ScoreOf(e.Value))}
}

// addOptions are those of ZADD.
type addOptions struct{ nx, xx, gt, lt, ch, incr bool }

func (o *addOptions) set(arg []byte) bool {
	flags := [...]*bool{&o.nx, &o.xx, &o.gt, &o.lt, &o.ch, &o.incr}
	for i, keyword := range [...]string{"nx", "xx", "gt", "lt", "ch", "incr"} {
		if is(arg, keyword) {
			*flags[i] = true
			return true
		}
	}
	return false
}

// parseAdd returns the members with their scores or increments.
func (r *run) parseAdd(o *addOptions, args [][]byte) (members []Element) {
	for len(args) > 0 && o.set(args[0]) {
		args = args[1:]
	}
	r.require(len(args) > 0 && len(args)%2 == 0, errSyntax)
	r.require(!o.nx || !o.xx, "ERR XX and NX options at the same time are not compatible")
	r.require(!(o.gt && o.lt || o.nx && (o.gt || o.lt)), "ERR GT, LT, and/or NX options at the same time are not compatible")
	r.require(!o.incr || len(args) == 2, "ERR INCR option supports a single increment-element pair")
	for ; len(args) >= 2; args = args[2:] {
		score, valid := redisnum.ParseDouble(args[0])
		r.require(valid, errNotFloat)
		members = append(members, Element{Name: args[1], Value: ScoreValue(score)})
	}
	return members
}

func zadd(preset addOptions) func(*run, [][]byte) Reply {
	return func(r *run, args [][]byte) Reply {
		o := preset
		members := r.parseAdd(&o, args)
		r.open()
		counted := 0
		for _, e := range members {
			old, found := r.get(e.Name)
			if found && o.nx || !found && o.xx {
				continue
			}
			if found && o.incr {
				sum := ScoreOf(old) + ScoreOf(e.Value)
				r.require(!math.IsNaN(sum), "ERR resulting score is not a number (NaN)")
				e.Value = ScoreValue(sum)
			}
			switch order := bytes.Compare(e.Value, old); {
			case r.err != nil, found && (o.gt && order <= 0 || o.lt && order >= 0):
				continue
			case !found:
				r.insert(e)
				counted++
			case order != 0:
				if r.replace(e, old); o.ch {
					counted++
				}
			}
			if o.incr {
				return scoreOf(e)
			}
		}
		if o.incr {
			return null
		}
		return integer(counted)
	}
}

func zpop(highest bool) func(*run, [][]byte) Reply {
	return func(r *run, args [][]byte) Reply {
		n := r.popCount(args)
		if !r.exists() {
			return array()
		}
		popped := r.popEnd(n, highest)
		if highest && len(popped) > 0 { // see tightenBounds
			r.head.high = boundOf(scoreRecord(popped[len(popped)-1]).Key)
		}
		if len(args) == 0 {
			return aggregate(KindArray, popped, nameOf, scoreOf)
		}
		return aggregate(KindPairs, popped, nameOf, scoreOf)
	}
}

func zscore(r *run, args [][]byte) Reply { return r.lookUp(scoreOf)(args[0]) }

func zmscore(r *run, members [][]byte) Reply { return aggregate(KindArray, members, r.lookUp(scoreOf)) }

func zrank(reverse bool) func(*run, [][]byte) Reply {
	return func(r *run, args [][]byte) Reply {
		r.exists()
		score, found := r.get(args[0])
		if !found {
			return null
		}
		before, key := r.whole(), scoreRecord(Element{Name: args[0], Value: score}).Key
		if reverse {
			before.from = successor(key)
		} else {
			before.to = key
		}
		return integer(r.count(before))
	}
}

// spanParser converts the limits of a range of members.
type spanParser func(r *run, low, high []byte) span

func scoreSpan(r *run, low, high []byte) span {
	limit := func(arg []byte, upper bool) []byte {
		arg, exclusive := bytes.CutPrefix(arg, []byte("("))
		score, valid := redisnum.ParseLimit(arg)
		r.require(valid, "ERR min or max is not a float")
		key := keyIn(scoreSpace, ScoreValue(score))
		if exclusive != upper {
			return prefixEnd(key)
		}
		return key
	}
	return span{limit(low, false), limit(high, true)}
}

func lexSpan(r *run, low, high []byte) span {
	limit := func(arg []byte, upper bool) []byte {
		switch {
		case string(arg) == "-":
			return []byte{scoreSpace}
		case string(arg) == "+":
			return []byte{scoreSpace + 1}
		case len(arg) == 0 || arg[0] != '(' && arg[0] != '[':
			r.fail(refusal("ERR min or max not valid string range item"))
			return nil
		}
		key := r.lexKey(arg[1:])
		if exclusive := arg[0] == '('; exclusive != upper {
			return successor(key)
		}
		return key
	}
	return span{limit(low, false), limit(high, true)}
}

func zcount(by spanParser) func(*run, [][]byte) Reply {
	return func(r *run, args [][]byte) Reply {
		s := by(r, args[0], args[1])
		r.exists()
		return integer(r.count(s))
	}
}

func zremrange(by spanParser) func(*run, [][]byte) Reply {
	return func(r *run, args [][]byte) Reply {
		before := r.head.Count
		switch s, all := r.narrow(by(r, args[0], args[1])); {
		case !r.exists():
		case all:
			r.clear()
		default:
			r.removeSpan(s)
		}
		return integer(before - r.head.Count)
	}
}

func zremrangebyrank(r *run, args [][]byte) Reply {
	skip, n := r.ranks(r.integer(args[0]), r.integer(args[1]))
	switch {
	case !r.exists():
	case n == r.head.Count:
		r.clear()
	default:
		r.removeRanks(skip, n, false)
	}
	return integer(n)
}

// rangeOptions are those of ZRANGE. Its older variants imply some of them.
type rangeOptions struct {
	by                       spanParser // nil for ranks
	general                  bool       // BYSCORE, BYLEX and REV are allowed
	lex, reverse, withScores bool
	offset, limit            int64
}

func (r *run) parseRange(o rangeOptions, args [][]byte) rangeOptions {
	for o.limit = -1; len(args) > 0; args = args[1:] {
		switch arg := args[0]; {
		case is(arg, "withscores"):
			o.withScores = true
		case is(arg, "limit") && len(args) > 2:
			o.offset, o.limit = r.integer(args[1]), r.integer(args[2])
			args = args[2:]
		case is(arg, "rev") && o.general && !o.reverse:
			o.reverse = true
		case is(arg, "byscore") && o.general && o.by == nil:
			o.by = scoreSpan
		case is(arg, "bylex") && o.general && o.by == nil:
			o.by, o.lex = lexSpan, true
		default:
			r.fail(errSyntax)
		}
	}
	r.require(o.limit == -1 || o.by != nil, "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX")
	r.require(!o.withScores || !o.lex, "ERR syntax error, WITHSCORES not supported in combination with BYLEX")
	if o.limit < 0 {
		o.limit = math.MaxInt64
	}
	return o
}

func zrange(preset rangeOptions) func(*run, [][]byte) Reply {
	return func(r *run, args [][]byte) Reply {
		o := r.parseRange(preset, args[2:])
		members := r.selectRange(o, args[0], args[1])
		if o.withScores {
			return aggregate(KindPairs, members, nameOf, scoreOf)
		}
		return aggregate(KindArray, members, nameOf)
	}
}

func (r *run) selectRange(o rangeOptions, start, stop []byte) []Element {
	if o.by == nil {
		skip, n := r.ranks(r.integer(start), r.integer(stop))
		if !r.exists() {
			return nil
		}
		return r.byRank(skip, n, o.reverse, r.keep)
	}
	if o.reverse {
		start, stop = stop, start
	}
	s, _ := r.narrow(o.by(r, start, stop))
	if !r.exists() || o.offset < 0 {
		return nil
	}
	return r.collectAfter(s, o.reverse, o.offset, o.limit, r.keep)
}
