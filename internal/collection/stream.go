package collection

import (
	"bytes"
	"math"
	"slices"
)

var streamCommands = []*Spec{
	{"xadd", -5, Adds, Stream, xadd},
	{"xtrim", -4, Removes, Stream, xtrim},
	{"xdel", -3, Removes, Stream, xdel},
	{"xlen", 2, 0, Stream, length},
	{"xrange", -4, 0, Stream, xrange(false)},
	{"xrevrange", -4, 0, Stream, xrange(true)},
}

const (
	// Approximate trimming by length removes multiples of trimBatch entries, so most additions read none.
	trimBatch = 100
	// maxTrim bounds the entries that approximate trimming removes at once, unless it has a LIMIT.
	maxTrim = 100 * trimBatch
)

// FieldsValue returns the value of a stream entry with alternating fields and values.
func FieldsValue(fields [][]byte) (value []byte) {
	for _, field := range fields {
		value = appendField(value, field)
	}
	return value
}

// FieldsOf is the inverse of FieldsValue. It returns nil for a malformed value.
func FieldsOf(value []byte) (fields [][]byte) {
	d := decoder{rest: value}
	for d.more() && len(fields) < maxArgs {
		fields = append(fields, d.field(), d.field())
	}
	if !d.done() {
		return nil
	}
	return fields
}

func (r *run) streamID(arg []byte, sequence uint64) StreamID {
	id, valid := ParseStreamID(arg, sequence)
	r.require(valid, "ERR Invalid stream ID specified as stream command argument")
	return id
}

// trimming holds the options that XADD and XTRIM share.
type trimming struct {
	byLength, byID, approximate, limited bool
	maxLength, limit                     int64
	minID                                StreamID
}

// parseTrimming takes the leading option, and returns how many arguments that had, or 0 if there is none.
func (r *run) parseTrimming(t *trimming, args [][]byte) int {
	switch {
	case len(args) < 2:
		return 0
	case is(args[0], "limit"):
		t.limit, t.limited = r.integer(args[1]), true
		r.require(t.limit >= 0, "ERR The LIMIT argument must be >= 0.")
		return 2
	case !is(args[0], "maxlen") && !is(args[0], "minid"):
		return 0
	}
	r.require(!t.byLength && !t.byID, "ERR syntax error, MAXLEN and MINID options at the same time are not compatible")
	n := 2
	if operator := string(args[1]); len(args) > 2 && (operator == "~" || operator == "=") {
		t.approximate, n = operator == "~", 3
	}
	if is(args[0], "minid") {
		t.byID, t.minID = true, r.streamID(args[n-1], 0)
	} else {
		t.byLength, t.maxLength = true, r.integer(args[n-1])
		r.require(t.maxLength >= 0, "ERR The MAXLEN argument must be >= 0.")
	}
	return n
}

func (r *run) checkTrimming(t *trimming, optional bool) {
	r.require(t.limit == 0 || t.byLength || t.byID, "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy")
	r.require(optional || t.byLength || t.byID, "ERR syntax error, XTRIM must be called with a trimming strategy")
	r.require(!t.limited || t.approximate, "ERR syntax error, LIMIT cannot be used without the special ~ option")
}

// trimWithinBudget is trim under Rules4. Approximate trimming stops early to stay within the budget.
func (r *run) trimWithinBudget(t *trimming) {
	s, n := r.whole(), r.head.Count-t.maxLength
	if t.byID {
		s, _ = r.narrow(span{s.from, t.minID.key()})
	}
	if t.approximate {
		if n = min(n, maxTrim); t.limit > 0 {
			n = min(n, t.limit)
		}
		if t.byLength && n < r.head.Count {
			n -= n % trimBatch
		}
	}
	if n <= 0 || !t.byLength && !t.byID {
		return
	}
	var old []Element
	size := 0
	r.walk(s, false, func(e Element) bool {
		old, size = append(old, r.keepName(e)), size+e.Size()
		return int64(len(old)) < n && (!t.approximate || size < MaxBytes)
	})
	r.remove(old...)
}

func xtrim(r *run, args [][]byte) Reply {
	var t trimming
	for len(args) > 0 && r.err == nil {
		n := r.parseTrimming(&t, args)
		r.require(n > 0, errSyntax)
		args = args[n:]
	}
	if r.checkTrimming(&t, false); !r.exists() {
		return integer(0)
	}
	return integer(r.trim(&t))
}

// parseAddOptions takes the options of XADD, and returns the arguments from the ID on.
func (r *run) parseAddOptions(args [][]byte) (t trimming, creates bool, rest [][]byte) {
	creates = true
	for n := 1; n > 0 && len(args) > 0; args = args[n:] {
		if n = r.parseTrimming(&t, args); is(args[0], "nomkstream") {
			creates, n = false, 1
		}
	}
	return t, creates, args
}

func xadd(r *run, args [][]byte) Reply {
	t, creates, args := r.parseAddOptions(args)
	var id StreamID
	if len(args) > 0 {
		id = r.newID(args[0])
	}
	r.checkTrimming(&t, true)
	r.requireArity(len(args) >= 3 && len(args)%2 == 1)
	if r.require(id != StreamID{}, "ERR The ID specified in XADD must be greater than 0-0"); !r.exists() && !creates {
		return null
	}
	last := r.head.LastID()
	r.require(last != maxStreamID, "ERR The stream has exhausted the last possible ID, unable to add more items")
	if r.require(id.After(last), "ERR The ID specified in XADD is equal or smaller than the target stream top item"); !r.open() {
		return null
	}
	r.insert(Element{Name: id.Name(), Value: FieldsValue(args[1:])})
	r.trim(&t)
	return bulk([]byte(id.String()))
}

// newID fills in the stars of an ID. If there is no such ID after the last one, it returns that.
func (r *run) newID(arg []byte) StreamID {
	last := r.head.LastID()
	id, limit := StreamID{Millis: r.now / 1000}, maxStreamID
	if millis, found := bytes.CutSuffix(arg, []byte("-*")); found && !bytes.Contains(millis, []byte("-")) {
		id = r.streamID(millis, 0)
		limit.Millis = id.Millis
	} else if string(arg) != "*" {
		return r.streamID(arg, 0)
	}
	switch {
	case id.After(last):
		return id
	case limit.After(last):
		return last.next()
	}
	return last
}

func xdel(r *run, args [][]byte) Reply {
	if !r.exists() {
		return integer(0)
	}
	var highest StreamID
	deleted := countIf(r.entryNames(args), func(name []byte) bool {
		found := r.delete(name)
		if found {
			highest = later(highest, StreamIDOf(name))
		}
		return found
	})
	r.countRemovals(deleted.Int, highest)
	return deleted
}

func (r *run) entryNames(ids [][]byte) [][]byte {
	names := make([][]byte, len(ids))
	for i, id := range ids {
		names[i] = r.streamID(id, 0).Name()
	}
	return names
}

// rangeLimit converts the start or end of XRANGE to that of a span.
func (r *run) rangeLimit(arg []byte, upper bool) []byte {
	text, exclusive := bytes.CutPrefix(arg, []byte("("))
	var id StreamID
	switch {
	case string(arg) == "-":
	case string(arg) == "+":
		id = maxStreamID
	case upper:
		id = r.streamID(text, math.MaxUint64)
		r.require(!exclusive || id != StreamID{}, "ERR invalid end ID for the interval")
	default:
		id = r.streamID(text, 0)
		r.require(!exclusive || id != maxStreamID, "ERR invalid start ID for the interval")
	}
	if exclusive != upper {
		return successor(id.key())
	}
	return id.key()
}

func xrange(reverse bool) func(*run, [][]byte) Reply {
	return func(r *run, args [][]byte) Reply {
		start, end, count := args[0], args[1], int64(math.MaxInt64)
		if reverse {
			start, end = end, start
		}
		s, _ := r.narrow(span{r.rangeLimit(start, false), r.rangeLimit(end, true)})
		for option := range slices.Chunk(args[2:], 2) {
			r.require(len(option) == 2 && is(option[0], "count"), errSyntax)
			count = r.integer(option[len(option)-1])
		}
		switch {
		case !r.exists():
			return array()
		case count <= 0:
			return nullArray
		}
		return aggregate(KindArray, r.collect(s, reverse, 0, count, r.keep), r.entry)
	}
}

func (r *run) entry(e Element) Reply {
	fields := FieldsOf(e.Value)
	if !r.spend(Cost{Returned: (1 + len(fields)) * elementOverhead}) {
		return null
	}
	return array(bulk([]byte(StreamIDOf(e.Name).String())), aggregate(KindArray, fields, bulk))
}
