package checker

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/anishathalye/porcupine"

	"github.com/ringfort/ringfort/tests/history"
)

// NotSerializable is the anomaly of phantoms, write skew, and listings that are stale or mix two moments.
const NotSerializable Anomaly = "not strictly serializable"

// Ranges checks that transactions that read key ranges are strictly serializable. Every operation must
// be recorded as a Txn, whose leaves take effect in order. Its Key names a directory: a few keys that
// are absent at first, and that operations with another Key do not touch.
//
// A key with a TTL may vanish between any two operations. An operation of unknown outcome may take
// effect at any time after its call at which its reads are true. The search is exact, so a directory
// has the limits of a key in Register.
func Ranges(ops []history.Op) (v Verdict) {
	directories := groupBy(ops, func(op *history.Op) (string, bool) {
		return op.Key, op.Kind == history.Txn && (op.Outcome == history.Done || op.Outcome == history.Unknown)
	})
	found, model := findings{&v, "ranges"}, directoryModel.ToModel()
	for name, of := range ordered(directories) {
		v.Checked += len(of)
		events := make([]porcupine.Operation, len(of))
		for i, op := range of {
			events[i] = porcupine.Operation{Input: op, Call: int64(op.Call), Return: latestEffect(op)}
		}
		switch result, info := porcupine.CheckOperationsVerbose(model, events, timeout); result {
		case porcupine.Illegal:
			last, stuck := deadEnd(of, info.PartialLinearizations()[0])
			found.bad(NotSerializable, name, append(last, stuck...),
				"the longest serial order ends with the first %d of these operations, and none of the others can follow", len(last))
		case porcupine.Unknown:
			found.bad(NotSettled, name, of, "%d operations could not be settled in %s", len(of), timeout)
		}
	}
	return v
}

// latestEffect lets an operation of unknown outcome follow all others, which is the same as never.
func latestEffect(op *history.Op) int64 {
	if op.Outcome == history.Unknown {
		return math.MaxInt64
	}
	return int64(op.Return)
}

// deadEnd returns the end of the longest order, and the operations that real time allows next.
func deadEnd(ops []*history.Op, orders [][]int) (last, stuck []*history.Op) {
	longest := slices.MaxFunc(append(orders, nil), func(a, b []int) int { return cmp.Compare(len(a), len(b)) })
	for _, i := range longest[max(0, len(longest)-maxOps/2):] {
		last = append(last, ops[i])
	}
	firstReturn := int64(math.MaxInt64)
	for i, op := range ops {
		if !slices.Contains(longest, i) {
			stuck, firstReturn = append(stuck, op), min(firstReturn, latestEffect(op))
		}
	}
	return last, slices.DeleteFunc(stuck, func(op *history.Op) bool { return int64(op.Call) > firstReturn })
}

var directoryModel = porcupine.NondeterministicModel{
	Init: func() []any { return []any{directory{map[string]file{}, map[string]scanned{}}} },
	Step: func(state, input, _ any) []any { return state.(directory).step(input.(*history.Op)) },
	Equal: func(a, b any) bool {
		x, y := a.(directory), b.(directory)
		return maps.Equal(x.files, y.files) && maps.Equal(x.unchanged, y.unchanged)
	},
}

// directory is the state of a serial execution.
type directory struct {
	files     map[string]file
	unchanged map[string]scanned // by token, the scans whose ranges have not changed
}

// scanned is the range of a scan whose token is in use.
type scanned struct {
	keys    *history.Range
	touched bool // an absent key was deleted, or may still be removed, which Unchanged may take for a change
}

// file is the state of a key. The zero value is an absent key.
type file struct {
	value   string
	expires bool
}

// expired is an absent key whose removal, which is a write of its own, may come at any time.
var expired = file{expires: true}

func (d directory) clone() directory { return directory{maps.Clone(d.files), maps.Clone(d.unchanged)} }

// step returns the states in which an operation can leave the directory.
func (d directory) step(op *history.Op) (next []any) {
	for _, after := range d.expirations() {
		if !slices.ContainsFunc(op.Leaves, func(l history.Leaf) bool { return !after.apply(l) }) {
			next = append(next, after)
		}
	}
	if op.Outcome == history.Unknown {
		next = append(next, d)
	}
	return next
}

// expirations returns a copy of the directory for each set of keys that may have expired.
func (d directory) expirations() []directory {
	all := []directory{d.clone()}
	for key, f := range d.files {
		if !f.expires || f == expired {
			continue
		}
		for _, with := range all {
			without := with.clone()
			without.set(key, expired)
			all = append(all, without)
		}
	}
	return all
}

// apply executes a leaf, and reports whether it gives the recorded answer.
func (d directory) apply(l history.Leaf) bool {
	switch r := l.Range; l.Kind {
	case history.Put:
		d.set(l.Key, file{l.Value, l.TTL != 0})
	case history.Delete:
		d.set(l.Key, file{})
	case history.Add:
		was := d.files[l.Key]
		n, err := strconv.ParseInt(cmp.Or(was.value, "0"), 10, 64)
		d.set(l.Key, file{strconv.FormatInt(n+l.Delta, 10), was.expires && was != expired})
		return err == nil
	case history.Get:
		return d.files[l.Key].value == l.Value
	case history.Scan:
		if r.Token != "" {
			d.unchanged[r.Token] = scanned{keys: r, touched: d.awaitsRemoval(r)}
		}
		return slices.Equal(d.list(r), r.Items)
	case history.Count:
		return int64(len(d.list(r))) == l.Sum
	case history.Empty:
		return (len(d.list(r)) == 0) != r.False
	case history.Unchanged:
		s, holds := d.unchanged[r.Token]
		delete(d.unchanged, r.Token)
		return holds != r.False || s.touched
	default:
		return false
	}
	return true
}

func (d directory) set(key string, f file) {
	for token, s := range d.unchanged {
		switch {
		case !s.keys.Contains(key):
		case d.files[key].value == "" && f.value == "":
			d.unchanged[token] = scanned{s.keys, true}
		default:
			delete(d.unchanged, token)
		}
	}
	if d.files[key] = f; f == (file{}) {
		delete(d.files, key)
	}
}

func (d directory) awaitsRemoval(r *history.Range) bool {
	for key, f := range d.files {
		if f == expired && r.Contains(key) {
			return true
		}
	}
	return false
}

// list returns what a scan must return.
func (d directory) list(r *history.Range) (items []history.Item) {
	for key, f := range ordered(d.files) {
		if !r.Contains(key) || f == expired {
			continue
		}
		item := history.Item{Key: key}
		if child, _, nested := strings.Cut(strings.TrimPrefix(key, r.From), r.Separator); nested && r.Separator != "" {
			item.Key = r.From + child + r.Separator
		} else if !r.KeysOnly {
			item.Value = f.value
		}
		items = append(items, item)
	}
	if items = slices.Compact(items); r.Reverse {
		slices.Reverse(items)
	}
	if r.Limit > 0 {
		return items[:min(r.Limit, len(items))]
	}
	return items
}
