package command

import (
	"math"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/node/resp/protocol"
)

// streamKeys returns the keys of XREAD, whose options have one argument each.
func streamKeys(args [][]byte) [][]byte {
	for i := 1; i < len(args); i += 2 {
		if Is(args[i], "streams") {
			return args[i+1:][:(len(args)-i-1)/2]
		}
	}
	return nil
}

// endOfStream stands for $ until that is resolved. No entry can follow it.
var endOfStream = collection.StreamID{Millis: math.MaxUint64, Sequence: math.MaxUint64}

// xread is a parsed XREAD.
type xread struct {
	keys   [][]byte
	after  []collection.StreamID
	latest []int // the positions of $
	count  int64
}

func parseXRead(_ *Env, args [][]byte) (w *Wait, problem protocol.Value) {
	x := &xread{keys: streamKeys(args)}
	w = &Wait{Keys: x.keys, Type: collection.Stream, Timeout: NoWait, Now: x.read}
	w.Try = func([]byte) (Plan, [][]byte) { return x.read(), x.keys }
	for args = args[1:]; len(args) >= 2 && !Is(args[0], "streams"); args = args[2:] {
		if problem = x.parseOption(w, args); problem.IsError() {
			return nil, problem
		}
	}
	switch {
	case len(args) < 2:
		return nil, ErrSyntax
	case len(args)%2 == 0:
		return nil, protocol.Errorf("ERR Unbalanced XREAD list of streams: for each stream key an ID or '$' must be specified.")
	}
	for i, arg := range args[1+len(x.keys):] {
		id, valid := collection.ParseStreamID(arg, 0)
		if string(arg) == "$" {
			id, x.latest, w.Prepare = endOfStream, append(x.latest, i), x.resolveLatest
		} else if !valid {
			return nil, protocol.Errorf("ERR Invalid stream ID specified as stream command argument")
		}
		x.after = append(x.after, id)
	}
	return w, protocol.Null
}

func (x *xread) parseOption(w *Wait, args [][]byte) (problem protocol.Value) {
	switch n, valid := protocol.ParseInt(args[1]); {
	case Is(args[0], "count") && valid:
		x.count = n
	case Is(args[0], "count"):
		return ErrNotInteger
	case Is(args[0], "block") && valid:
		w.Timeout, problem = timeoutOf(float64(n))
	case Is(args[0], "block"):
		return protocol.Errorf("ERR timeout is not an integer or out of range")
	default:
		return ErrSyntax
	}
	return problem
}

// resolveLatest replaces each $ with the ID of the stream's last entry.
func (x *xread) resolveLatest() (p Plan) {
	last := collection.NewCommand("xrevrange", []byte("+"), []byte("-"), []byte("count"), []byte("1"))
	for _, i := range x.latest {
		p.Ops = append(p.Ops, OnCollection(x.keys[i], last))
	}
	p.reply = func(answers []*kvv1.Answer) protocol.Value {
		for n, i := range x.latest {
			entries := CollectionReply(answers[n])
			if entries.IsError() {
				return entries
			}
			if x.after[i] = (collection.StreamID{}); entries.Len() > 0 {
				x.after[i], _ = collection.ParseStreamID(entries.Item(0).Item(0).Text, 0)
			}
		}
		return protocol.OK
	}
	return p
}

// read takes a view for several streams, so that it sees them at one moment.
func (x *xread) read() Plan {
	if len(x.keys) == 1 {
		return x.readOne(0)
	}
	return apply(func(v *View) protocol.Value {
		all := protocol.NullArray
		for i := range x.keys {
			plan := x.readOne(i)
			if one := v.Run(&plan); one.IsError() {
				return one
			} else if !FoundNothing(one) {
				all.Kind, all.Items = one.Kind, append(all.Items, one.Items...)
			}
		}
		return all
	})
}

func (x *xread) readOne(i int) Plan {
	args := [][]byte{[]byte("(" + x.after[i].String()), []byte("+")}
	if x.after[i] == endOfStream { // an empty range still checks the type
		args = [][]byte{[]byte("+"), []byte("-")}
	}
	if x.count > 0 {
		args = append(args, []byte("count"), decimal(x.count))
	}
	return single(OnCollection(x.keys[i], collection.NewCommand("xrange", args...)), func(a *kvv1.Answer) protocol.Value {
		switch entries := CollectionReply(a); {
		case entries.IsError():
			return entries
		case entries.Len() > 0:
			return protocol.Value{Kind: protocol.KindNestedMap, Items: []protocol.Value{protocol.Bulk(database.Key(x.keys[i])), entries}}
		}
		return protocol.NullArray
	})
}
