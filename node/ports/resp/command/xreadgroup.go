package command

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

// wokenCount is the most that a consumer without COUNT gets after it has waited, as in Redis.
const wokenCount = 1000

var (
	errLatestInGroup = protocol.Errorf("ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this " +
		"consumer by specifying a proper ID, or use the > ID to get new messages. The $ ID would just return an empty result set.")
	errStreamGone = protocol.Errorf("UNBLOCKED the stream key no longer exists")
	errGroupGone  = protocol.Errorf("NOGROUP the consumer group this client was blocked on no longer exists")
)

// GroupRead is a parsed XREADGROUP.
type GroupRead struct {
	collection.GroupRead
	keys  [][]byte
	after []collection.StreamID // endOfStream stands for >
}

func parseXReadGroup(env *Env, args [][]byte) (*Wait, protocol.Value) {
	o, problem := parseStreamOptions(args, true)
	if problem.IsError() {
		return nil, problem
	}
	if !o.hasGroup {
		return nil, protocol.Errorf("ERR Missing GROUP option for XREADGROUP")
	}
	if err := o.CheckNames(); err != nil { // before they are copied for each stream
		return nil, protocol.Errorf("%v", err)
	}
	x := &GroupRead{GroupRead: o.GroupRead, keys: o.keys}
	w := &Wait{Keys: x.keys, Type: collection.Stream, Count: cmp.Or(x.Count, wokenCount), Timeout: o.timeout, GroupRead: x, Now: x.read}
	w.Try = func(key []byte) (Plan, [][]byte) { return x.readAfterWait(key, w.Count), [][]byte{key} }
	for _, arg := range o.ids {
		id, valid := collection.ParseStreamID(arg, 0)
		switch {
		case string(arg) == ">":
			id = endOfStream
		case string(arg) == "$":
			return nil, errLatestInGroup
		case !valid:
			return nil, errStreamID
		case id != endOfStream: // the pending entries are a reply even if there are none
			w.Timeout = NoWait
		}
		x.after = append(x.after, id)
	}
	return w, protocol.Null
}

// WantsNew reports whether the ID at a position is >.
func (x *GroupRead) WantsNew(i int) bool { return x.after[i] == endOfStream }

// Probe returns a plan that only reads. It fails unless all streams have the group, and otherwise replies with
// the positions of those for which ReadOne has a reply. If there are any, it does not insist on the new entries
// of an unavailable stream.
func (x *GroupRead) Probe() Plan {
	undelivered := collection.UndeliveredCommand(x.Group, 1)
	p := perKey(x.keys, func(key []byte) *kvv1.Operation { return OnCollection(key, undelivered) }, nil)
	p.seesRefusals = true // the first stream with any problem decides the error
	p.reply = func(answers []*kvv1.Answer) protocol.Value {
		var ready []protocol.Value
		refusal := protocol.Null
		for i, a := range answers {
			if Refused(a) {
				refusal = failure(a.Error)
				if IsTransient(refusal) && x.WantsNew(i) {
					continue
				}
				return refusal
			}
			switch n := CollectionReply(a); {
			case n.IsError():
				return x.explain(x.keys[i], n)
			case n.Int > 0 || !x.WantsNew(i):
				ready = append(ready, protocol.Int(i))
			}
		}
		if len(ready) == 0 && refusal.IsError() {
			return refusal
		}
		return protocol.Array(ready...)
	}
	return p
}

// ReadOne returns the plan for the stream at a position.
func (x *GroupRead) ReadOne(i int) Plan {
	return single(OnCollection(x.keys[i], x.Command(x.after[i])), func(a *kvv1.Answer) protocol.Value {
		return withStream(x.keys[i], x.explain(x.keys[i], CollectionReply(a)))
	})
}

// StillPending returns a plan that reduces an earlier reply of ReadOne, which has new entries, to those that
// are pending for the consumer now.
func (x *GroupRead) StillPending(i int, earlier protocol.Value) Plan {
	var entries []protocol.Value
	for _, e := range earlier.Item(1).All() {
		entries = append(entries, e)
	}
	first, last := entries[0].Item(0).Text, entries[len(entries)-1].Item(0).Text
	list := collection.NewCommand("xpending", x.Group, first, last, decimal(math.MaxInt32), x.Consumer)
	return single(OnCollection(x.keys[i], list), func(a *kvv1.Answer) protocol.Value {
		listed, pending := CollectionReply(a), make(map[string]bool)
		if listed.IsError() {
			return listed
		}
		for _, p := range listed.All() {
			pending[string(p.Item(0).Text)] = true
		}
		kept := slices.DeleteFunc(entries, func(e protocol.Value) bool { return !pending[string(e.Item(0).Text)] })
		if len(kept) == 0 {
			return protocol.NullArray
		}
		return withStream(x.keys[i], protocol.Array(kept...))
	})
}

func (x *GroupRead) read() Plan {
	if len(x.keys) == 1 {
		return x.ReadOne(0)
	}
	return apply(func(v *View) protocol.Value {
		probe := x.Probe()
		ready := v.Run(&probe)
		if ready.IsError() {
			return ready
		}
		all := protocol.NullArray
		for _, i := range ready.Items {
			plan := x.ReadOne(int(i.Int))
			all = JoinStreams(all, v.Run(&plan))
		}
		return all
	})
}

func (x *GroupRead) readAfterWait(key []byte, count int64) Plan {
	limited := x.GroupRead
	limited.Count = count
	p := single(OnCollection(key, limited.Command(endOfStream)), func(a *kvv1.Answer) protocol.Value {
		switch {
		case a.Error.GetKind() == wrongType:
			return errStreamGone
		case Refused(a):
			return failure(a.Error)
		}
		switch reply := CollectionReply(a); {
		case isErrorOf(reply, collection.NoGroupOrKey):
			return errStreamGone
		case isErrorOf(reply, collection.NoGroup):
			return errGroupGone
		default:
			return withStream(key, reply)
		}
	})
	p.seesRefusals = true
	return p
}

func (x *GroupRead) explain(key []byte, reply protocol.Value) protocol.Value {
	if isErrorOf(reply, collection.NoGroup, collection.NoGroupOrKey) {
		return protocol.Errorf("%s in XREADGROUP with GROUP option", errNoGroup(key, x.Group).Text)
	}
	return reply
}

// IsInDoubt reports whether a reply is an error although its command may have been applied.
func IsInDoubt(reply protocol.Value) bool {
	return reply.IsError() && (bytes.HasPrefix(reply.Text, []byte("OUTCOMEUNKNOWN ")) || bytes.Equal(reply.Text, errResultLost.Text))
}

func isErrorOf(reply protocol.Value, texts ...string) bool {
	return reply.IsError() && slices.Contains(texts, string(reply.Text))
}

func errNoGroup(key, group []byte) protocol.Value {
	return protocol.Errorf("NOGROUP No such key '%s' or consumer group '%s'", Quotable(database.Key(key)), Quotable(group))
}
