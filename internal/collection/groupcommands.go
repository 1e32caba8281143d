package collection

import "math"

// Delivering, claiming and acknowledging count as removals, so consumers can drain a full disk (docs/design/collections.md).
var groupCommands = []*Spec{
	{"xgroup|create", -4, Adds | Since5, Stream, xgroupCreate},
	{"xgroup|setid", -4, Adds | Since5, Stream, xgroupSetID},
	{"xgroup|destroy", 3, Removes | Since5, Stream, xgroupDestroy},
	{"xgroup|createconsumer", 4, Adds | Since5, Stream, xgroupCreateConsumer},
	{"xgroup|delconsumer", 4, Removes | Since5, Stream, xgroupDelConsumer},
	{"xack", -4, Removes | Since5, Stream, xack},
	{"xclaim", -6, Removes | Pops | Since5, Stream, xclaim},
	{"xautoclaim", -6, Removes | Pops | Since5, Stream, xautoclaim},
	{"xpending", -3, Since5, Stream, xpending},
	{"xinfo|stream", -2, Since5, Stream, xinfoStream},
	{"xinfo|groups", 2, Since5, Stream, xinfoGroups},
	{"xinfo|consumers", 3, Since5, Stream, xinfoConsumers},
	{"xsetid", -3, Adds | Since5, Stream, xsetid},
}

// The Redis port replaces these error replies, because those of Redis quote the key or the subcommand.
const (
	NoGroup          = "NOGROUP"
	NoGroupOrKey     = "NOGROUP no such key"
	SubcommandSyntax = "ERR subcommand syntax"
)

const (
	errNoStream       refusal = "ERR no such key"
	errGroupNeedsKey  refusal = "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically."
	errGroupNameLimit refusal = "TOOLARGE the name of a group or consumer can have at most 1024 bytes"

	unlimited = math.MaxInt64
)

// OnMetadata reports whether the command is about the groups or counters of a stream. It adds no element.
func (s *Spec) OnMetadata() bool { return s.Type == Stream && s.Flags&Since5 != 0 }

// requireGroup returns nil if the command has failed.
func (r *run) requireGroup(name []byte, withoutKey refusal) *group {
	r.require(r.exists(), withoutKey)
	g := r.findGroup(name)
	r.require(g != nil, NoGroup)
	return g
}

func (r *run) requireShortName(name []byte) {
	r.require(len(name) <= maxGroupNameBytes, errGroupNameLimit)
}

// groupOptions parses what follows the ID in XGROUP CREATE and SETID.
func (r *run) groupOptions(args [][]byte, mayCreate bool) (read int64, creates bool) {
	read = UnknownCount
	for ; len(args) > 0; args = args[1:] {
		switch {
		case mayCreate && is(args[0], "mkstream"):
			creates = true
		case len(args) > 1 && is(args[0], "entriesread"):
			read, args = r.integer(args[1]), args[1:]
			r.require(read >= UnknownCount, "ERR value for ENTRIESREAD must be positive or -1")
		default:
			r.fail(refusal(SubcommandSyntax))
		}
	}
	return read, creates
}

func (r *run) groupPosition(arg []byte) StreamID {
	if string(arg) == "$" {
		return r.head.LastID()
	}
	return r.streamID(arg, 0)
}

func xgroupCreate(r *run, args [][]byte) Reply {
	name, options := args[0], args[2:]
	read, creates := r.groupOptions(options, true)
	r.require(r.exists() || creates, errGroupNeedsKey)
	r.require(len(options) <= 3, SubcommandSyntax)
	id := r.groupPosition(args[1])
	r.requireShortName(name)
	r.require(r.findGroup(name) == nil, "BUSYGROUP Consumer Group name already exists")
	if r.open() {
		r.createGroup(name, id, read).save()
		r.chargeJoin(name, r.counters().groups, freeGroups)
	}
	return statusOK
}

func xgroupSetID(r *run, args [][]byte) Reply {
	options := args[2:]
	read, _ := r.groupOptions(options, false)
	g := r.requireGroup(args[0], errGroupNeedsKey)
	r.require(len(options) <= 2, SubcommandSyntax)
	var id StreamID
	switch string(args[1]) {
	case "-":
	case "+":
		id = maxStreamID
	default:
		id = r.groupPosition(args[1])
	}
	if r.err == nil {
		g.moveTo(id, read)
		g.save()
	}
	return statusOK
}

func xgroupDestroy(r *run, args [][]byte) Reply {
	r.require(r.exists(), errGroupNeedsKey)
	g := r.findGroup(args[0])
	if g != nil {
		g.destroy()
	}
	return boolean(g != nil)
}

func xgroupCreateConsumer(r *run, args [][]byte) Reply {
	g := r.requireGroup(args[0], errGroupNeedsKey)
	r.requireShortName(args[1])
	if r.err != nil || g.findConsumer(args[1]) != nil {
		return integer(0)
	}
	g.touch(args[1], r.nowMillis())
	g.save()
	r.chargeJoin(args[1], g.consumerCount, freeConsumers)
	return integer(1)
}

func xgroupDelConsumer(r *run, args [][]byte) Reply {
	g := r.requireGroup(args[0], errGroupNeedsKey)
	if g == nil {
		return null
	}
	pending := g.deleteConsumer(args[1])
	g.save()
	return integer(pending)
}

func xack(r *run, args [][]byte) Reply {
	r.exists()
	g := r.findGroup(args[0])
	if g == nil {
		return integer(0)
	}
	reply := countIf(r.entryNames(args[1:]), func(name []byte) bool { return g.acknowledge(StreamIDOf(name)) })
	g.save()
	return reply
}
