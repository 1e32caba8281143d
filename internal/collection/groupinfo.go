package collection

import "strconv"

// This file has XPENDING and XINFO.

// defaultInfoCount is how many entries of each list XINFO STREAM FULL shows.
const defaultInfoCount = 10

type property struct {
	name  string
	value Reply
}

// properties returns a map, and charges it as part of the reply.
func (r *run) properties(all []property) Reply {
	if !r.spend(Cost{Returned: len(all) * elementOverhead}) {
		return null
	}
	return aggregate(KindMap, all, func(p property) Reply { return bulk([]byte(p.name)) }, func(p property) Reply { return p.value })
}

// pendingQuery selects pending entries.
type pendingQuery struct {
	entries        span
	count, minIdle int64
}

func (g *group) listPending(l *pendingList, q pendingQuery, describe func(pendingEntry) Reply) Reply {
	if q.count <= 0 {
		return array()
	}
	var rows []Reply
	g.walkPending(l, q.entries, false, func(p pendingEntry) bool {
		if g.r.idleSince(p.time) >= q.minIdle {
			rows = append(rows, describe(p))
			g.r.spend(Cost{Returned: 4*elementOverhead + len(p.consumer)})
		}
		return int64(len(rows)) < q.count
	})
	return array(rows...)
}

func xpending(r *run, args [][]byte) Reply {
	name, args := args[0], args[1:]
	if len(args) == 0 {
		return r.summarizePending(name)
	}
	var q pendingQuery
	r.require(len(args) <= 6, errSyntax)
	if len(args) >= 3 && is(args[0], "idle") {
		q.minIdle, args = r.integer(args[1]), args[2:]
	}
	if len(args) < 3 {
		return r.fail(errSyntax)
	}
	q.count = r.integer(args[2])
	q.entries = span{r.rangeLimit(args[0], false), r.rangeLimit(args[1], true)}
	g := r.requireGroup(name, NoGroupOrKey)
	if g == nil {
		return null
	}
	list := &g.pending
	if len(args) > 3 {
		c := g.findConsumer(args[3])
		if c == nil {
			return array()
		}
		list = &c.pending
	}
	return g.listPending(list, q, func(p pendingEntry) Reply {
		return array(idReply(p.id), bulk(p.consumer), integer(r.idleSince(p.time)), integer(p.deliveries))
	})
}

// summarizePending finds the ends in the lists of the consumers, which have no abandoned entries.
func (r *run) summarizePending(name []byte) Reply {
	g := r.requireGroup(name, NoGroupOrKey)
	if g == nil || g.pending.count == 0 {
		return array(integer(0), null, null, nullArray)
	}
	first, last := maxStreamID, StreamID{}
	var owners []Reply
	for _, c := range g.allConsumers() {
		if c.pending.count == 0 {
			continue
		}
		owners = append(owners, array(bulk(c.name), bulk(strconv.AppendInt(nil, c.pending.count, 10))))
		if first.After(c.pending.low) {
			first = c.pending.low
		}
		g.walkPending(&c.pending, span{last.key(), allElements.to}, true, func(p pendingEntry) bool {
			last = p.id
			return false
		})
	}
	return array(integer(g.pending.count), idReply(first), idReply(last), array(owners...))
}

func xinfoConsumers(r *run, args [][]byte) Reply {
	g := r.requireGroup(args[0], errNoStream)
	if g == nil {
		return null
	}
	return aggregate(KindArray, g.allConsumers(), func(c *consumer) Reply {
		return r.properties([]property{{"name", bulk(c.name)}, {"pending", integer(c.pending.count)}, {"idle", integer(r.idleSince(c.seen))}})
	})
}

func (g *group) entriesRead() Reply {
	if g.read == UnknownCount {
		return null
	}
	return integer(g.read)
}

func xinfoGroups(r *run, _ [][]byte) Reply {
	r.require(r.exists(), errNoStream)
	return aggregate(KindArray, r.groupsFrom(nil, unlimited), func(g *group) Reply {
		return r.properties([]property{
			{"name", bulk(g.name)},
			{"consumers", integer(g.consumerCount)},
			{"pending", integer(g.pending.count)},
			{"last-delivered-id", idReply(g.delivered)},
			{"entries-read", g.entriesRead()},
			{"lag", r.numbering().lag(g)},
		})
	})
}

func xinfoStream(r *run, args [][]byte) Reply {
	if !r.exists() {
		return r.fail(errNoStream)
	}
	common := []property{
		{"length", integer(r.head.Count)},
		{"radix-tree-keys", integer(0)}, // there is no such tree, but clients require both fields
		{"radix-tree-nodes", integer(0)},
		{"last-generated-id", idReply(r.head.LastID())},
		{"max-deleted-entry-id", idReply(r.counters().maxDeleted)},
		{"entries-added", integer(r.numbering().added)},
		{"recorded-first-entry-id", idReply(r.firstID())},
	}
	if len(args) == 0 {
		return r.properties(append(common,
			property{"groups", integer(r.counters().groups)},
			property{"first-entry", firstOf(r.collect(r.whole(), false, 0, 1, r.keep), r.entry)},
			property{"last-entry", firstOf(r.collect(r.whole(), true, 0, 1, r.keep), r.entry)},
		))
	}
	count := r.fullCount(args)
	return r.properties(append(common,
		property{"entries", aggregate(KindArray, r.collect(r.whole(), false, 0, count, r.keep), r.entry)},
		property{"groups", aggregate(KindArray, r.groupsFrom(nil, unlimited), func(g *group) Reply { return g.describe(count) })},
	))
}

// fullCount parses FULL [COUNT n].
func (r *run) fullCount(args [][]byte) int64 {
	hasCount := len(args) == 3 && is(args[1], "count")
	r.require(is(args[0], "full") && (len(args) == 1 || hasCount), SubcommandSyntax)
	if !hasCount {
		return defaultInfoCount
	}
	switch n := r.integer(args[2]); {
	case n < 0:
		return defaultInfoCount
	case n == 0:
		return unlimited
	default:
		return n
	}
}

func (g *group) describe(count int64) Reply {
	r, q := g.r, pendingQuery{entries: allElements, count: count}
	describeConsumer := func(c *consumer) Reply {
		return r.properties([]property{
			{"name", bulk(c.name)},
			{"seen-time", integer(c.seen)},
			{"pel-count", integer(c.pending.count)},
			{"pending", g.listPending(&c.pending, q, func(p pendingEntry) Reply {
				return array(idReply(p.id), integer(p.time), integer(p.deliveries))
			})},
		})
	}
	return r.properties([]property{
		{"name", bulk(g.name)},
		{"last-delivered-id", idReply(g.delivered)},
		{"entries-read", g.entriesRead()},
		{"lag", r.numbering().lag(g)},
		{"pel-count", integer(g.pending.count)},
		{"pending", g.listPending(&g.pending, q, func(p pendingEntry) Reply {
			return array(idReply(p.id), bulk(p.consumer), integer(p.time), integer(p.deliveries))
		})},
		{"consumers", aggregate(KindArray, g.allConsumers(), describeConsumer)},
	})
}
