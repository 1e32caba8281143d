package groups

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringfort/ringfort/tests/respclient"
)

const (
	group         = "workers"
	minIdleMillis = "300"
	callTimeout   = 10 * time.Second
	// A worker that breaks its connection does so within this time after sending.
	breakWithin = 20 * time.Millisecond
	// largePadding exceeds what the request table keeps of a reply.
	largePadding = 6 << 10
)

// expectedErrors are the codes that faults and repeated creations explain.
var expectedErrors = []string{"TRYAGAIN", "OUTCOMEUNKNOWN", "APPLIED", "OOM", "BUSYGROUP"}

type worker struct {
	*Load
	name   string
	rng    *rand.Rand
	redis  *respclient.Client
	joined bool  // it knows that the groups exist
	breaks bool  // it will not wait long for its next reply
	began  int64 // the tick of its last call
}

// send returns a reply for each command. Those that did not arrive are errors.
func (w *worker) send(commands ...[]string) []respclient.Reply {
	timeout := callTimeout
	if w.breaks {
		timeout, w.breaks = time.Duration(w.rng.Int64N(int64(breakWithin))), false
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	w.began = w.tick()
	replies, err := w.redis.Pipeline(ctx, commands...)
	failed := err != nil
	if errors.Is(err, respclient.ErrProtocol) {
		w.violate("%.40q: %v", commands[0], err)
	} else if failed && !errors.Is(err, respclient.ErrNotSent) {
		w.count("broken connections")
	}
	for i, reply := range replies {
		if reply.Kind != respclient.Error {
			continue
		}
		failed = true
		w.count(reply.Code())
		if !slices.Contains(expectedErrors, reply.Code()) {
			w.violate("%.40q: %v", commands[i], reply)
		}
	}
	if failed {
		w.redis.Use(w.opts.Addresses[w.rng.IntN(len(w.opts.Addresses))])
	}
	return append(replies, slices.Repeat([]respclient.Reply{{Kind: respclient.Error}}, len(commands)-len(replies))...)
}

func (w *worker) do(command ...string) respclient.Reply { return w.send(command)[0] }

func (w *worker) join() {
	for _, stream := range streams {
		if reply := w.do("XGROUP", "CREATE", stream, group, "0", "MKSTREAM"); reply.Text != "OK" && reply.Code() != "BUSYGROUP" {
			return
		}
	}
	w.joined = true
}

func (w *worker) step() {
	stream, n := streams[w.rng.IntN(len(streams))], 1+w.rng.IntN(w.opts.Batch)
	w.breaks = w.rng.IntN(16) == 0
	switch {
	case !w.joined:
		w.join()
	case w.rng.IntN(5) < 2:
		w.add(stream, n)
	default:
		way := Ways[w.rng.IntN(len(Ways))]
		taken := w.take(way, stream, strconv.Itoa(n))
		for range taken {
			w.count(way)
		}
		if crashes := w.rng.IntN(5) == 0; !crashes {
			w.breaks = w.rng.IntN(16) == 0
			w.finish(taken)
		}
	}
}

func (w *worker) add(stream string, n int) {
	values, commands := make([]string, n), make([][]string, n)
	for i := range n {
		values[i] = strconv.FormatInt(w.tick(), 10)
		commands[i] = []string{"XADD", stream, "*", "value", values[i]}
	}
	if w.rng.IntN(2) == 0 {
		commands[0] = append(commands[0], "padding", strings.Repeat("x", largePadding))
	}
	for i, reply := range w.send(commands...) {
		if reply.Kind == respclient.Bulk {
			w.added(entryID{stream, reply.Text}, values[i])
		}
	}
}

func (w *worker) readCommand(count string, rest ...string) []string {
	return append([]string{"XREADGROUP", "GROUP", group, w.name, "COUNT", count}, rest...)
}

func (w *worker) take(way, stream, count string) []entryID {
	read := w.readCommand(count, "STREAMS", stream, ">")
	switch way {
	case "blocking read":
		read = w.readCommand(count, "BLOCK", "300", "STREAMS", stream, ">")
	case "read of both":
		read = w.readCommand(count, "BLOCK", "300", "STREAMS", Stream, deletingStream, ">", ">")
	case "script":
		read = append([]string{"EVAL", "return redis.call(unpack(ARGV))", "1", stream}, read...)
	case "transaction":
		return w.noteStreams(item(w.send([]string{"MULTI"}, read, []string{"EXEC"})[2], 0), true)
	case "history":
		return w.noteStreams(w.do(w.readCommand(count, "STREAMS", stream, "0")...), false)
	case "autoclaim":
		return w.autoclaim(stream, minIdleMillis, count)
	case "claim":
		return w.claim(stream, count)
	}
	return w.noteStreams(w.do(read...), true)
}

func (w *worker) autoclaim(stream, minIdle, count string) []entryID {
	return w.noteEntries(stream, item(w.do("XAUTOCLAIM", stream, group, w.name, minIdle, "0", "COUNT", count), 1), false)
}

func (w *worker) claim(stream, count string) []entryID {
	idle := w.do("XPENDING", stream, group, "IDLE", minIdleMillis, "-", "+", count).Items
	if len(idle) == 0 {
		return nil
	}
	command := []string{"XCLAIM", stream, group, w.name, minIdleMillis}
	for _, pending := range idle {
		command = append(command, item(pending, 0).Text)
	}
	return w.noteEntries(stream, w.do(command...), false)
}

// item returns an empty reply if there is no such item.
func item(reply respclient.Reply, i int) respclient.Reply {
	if i >= len(reply.Items) {
		return respclient.Reply{}
	}
	return reply.Items[i]
}

func (w *worker) noteStreams(reply respclient.Reply, asNew bool) (taken []entryID) {
	for _, stream := range reply.Items {
		taken = append(taken, w.noteEntries(item(stream, 0).Text, item(stream, 1), asNew)...)
	}
	return taken
}

func (w *worker) noteEntries(stream string, entries respclient.Reply, asNew bool) (taken []entryID) {
	for _, e := range entries.Items {
		id := entryID{stream, item(e, 0).Text}
		w.delivered(id, item(item(e, 1), 1).Text, asNew, w.began)
		taken = append(taken, id)
	}
	return taken
}

func (w *worker) finish(taken []entryID) {
	if len(taken) == 0 {
		return
	}
	var acks [][]string
	for _, id := range taken {
		w.handled(id)
		acks = append(acks, []string{"XACK", id.stream, group, id.id})
	}
	var finished []string
	for i, reply := range w.send(acks...) {
		if reply.Kind != respclient.Int {
			continue
		}
		w.acknowledged(taken[i], reply.Int == 1)
		if taken[i].stream == deletingStream {
			finished = append(finished, taken[i].id)
		}
	}
	if len(finished) > 0 {
		w.send(append([]string{"XDEL", deletingStream}, finished...))
	}
}

// drain handles some entries, and reports whether the group has no new or pending ones left.
func (w *worker) drain(stream string) bool {
	const count = "200"
	read := w.do(w.readCommand(count, "STREAMS", stream, ">")...)
	w.finish(w.noteStreams(read, true))
	w.finish(w.autoclaim(stream, "0", count))
	pending := w.do("XPENDING", stream, group)
	return read.Kind == respclient.Null && pending.Kind == respclient.Array && item(pending, 0).Int == 0
}
