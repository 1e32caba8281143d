package command

import (
	"math"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

var errStreamID = protocol.Errorf("ERR Invalid stream ID specified as stream command argument")

// streamKeys returns the keys of XREAD or XREADGROUP.
func streamKeys(args [][]byte) [][]byte {
	for i := 1; i < len(args); i += streamOptionLength(args[i]) {
		if Is(args[i], "streams") {
			return args[i+1:][:(len(args)-i-1)/2]
		}
	}
	return nil
}

// streamOptionLength counts the name too.
func streamOptionLength(name []byte) int {
	switch {
	case Is(name, "group"):
		return 3
	case Is(name, "noack"):
		return 1
	}
	return 2
}

// streamOptions are the arguments of XREAD or XREADGROUP.
type streamOptions struct {
	collection.GroupRead
	hasGroup  bool
	timeout   time.Duration
	keys, ids [][]byte
}

func parseStreamOptions(args [][]byte, inGroup bool) (o streamOptions, problem protocol.Value) {
	o.timeout = NoWait
	for args = args[1:]; len(args) > 0 && !Is(args[0], "streams"); args = args[streamOptionLength(args[0]):] {
		problem = o.parseOne(args, inGroup)
		if problem.IsError() {
			return o, problem
		}
	}
	switch {
	case len(args) < 2:
		return o, ErrSyntax
	case len(args)%2 == 0:
		return o, protocol.Errorf("ERR Unbalanced XREAD list of streams: for each stream key an ID or '$' must be specified.")
	}
	o.keys, o.ids = args[1:1+len(args)/2], args[1+len(args)/2:]
	return o, protocol.Null
}

func (o *streamOptions) parseOne(args [][]byte, inGroup bool) (problem protocol.Value) {
	switch name := args[0]; {
	case len(args) < streamOptionLength(name):
		return ErrSyntax
	case inGroup && Is(name, "group"):
		o.hasGroup, o.Group, o.Consumer = true, args[1], args[2]
	case inGroup && Is(name, "noack"):
		o.NoAck = true
	case Is(name, "count"):
		n, valid := protocol.ParseInt(args[1])
		if !valid {
			return ErrNotInteger
		}
		o.Count = max(n, 0)
	case Is(name, "block"):
		n, valid := protocol.ParseInt(args[1])
		if !valid {
			return protocol.Errorf("ERR timeout is not an integer or out of range")
		}
		o.timeout, problem = timeoutOf(float64(n))
	default:
		return ErrSyntax
	}
	return problem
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
	o, problem := parseStreamOptions(args, false)
	if problem.IsError() {
		return nil, problem
	}
	x := &xread{keys: o.keys, count: o.Count}
	w = &Wait{Keys: x.keys, Type: collection.Stream, Timeout: o.timeout, Now: x.read}
	w.Try = func([]byte) (Plan, [][]byte) { return x.read(), x.keys }
	for i, arg := range o.ids {
		id, valid := collection.ParseStreamID(arg, 0)
		if string(arg) == "$" {
			id, x.latest, w.Prepare = endOfStream, append(x.latest, i), x.resolveLatest
		} else if !valid {
			return nil, errStreamID
		}
		x.after = append(x.after, id)
	}
	return w, protocol.Null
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
			all = JoinStreams(all, v.Run(&plan))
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
		if entries := CollectionReply(a); entries.IsError() || entries.Len() > 0 {
			return withStream(x.keys[i], entries)
		}
		return protocol.NullArray
	})
}

// withStream turns the entries of a stream into the reply of a read that names only that stream.
func withStream(key []byte, entries protocol.Value) protocol.Value {
	if entries.IsError() || FoundNothing(entries) {
		return entries
	}
	return protocol.Value{Kind: protocol.KindNestedMap, Items: []protocol.Value{protocol.Bulk(database.Key(key)), entries}}
}

// JoinStreams appends the reply for one stream to that for earlier ones. The first error replaces both.
func JoinStreams(all, one protocol.Value) protocol.Value {
	switch {
	case all.IsError() || FoundNothing(one):
		return all
	case one.IsError():
		return one
	}
	return protocol.Value{Kind: one.Kind, Items: append(all.Items, one.Items...)}
}
