package collection

import (
	"bytes"
	"math"

	"github.com/ringfort/ringfort/internal/text/redisnum"
)

// The numbers of XAUTOCLAIM, which are those of Redis.
const (
	defaultClaims    = 100
	maxClaims        = math.MaxInt64 / streamIDBytes
	examinedPerClaim = 10
)

// claim is an XCLAIM or XAUTOCLAIM in progress.
type claim struct {
	delivery
	minIdle       int64
	time          int64 // of the deliveries
	deliveries    int64 // their new count, unless it is negative
	force, justID bool
	lastID        StreamID
	deleted       []Reply // the pending IDs whose entries were gone
	examinedBytes int
}

// maxExaminedBytes bounds the entries that a claim reads, including those that it leaves alone (CG3).
const maxExaminedBytes = 8 * maxDeliveryBytes

func (r *run) newClaim(consumer []byte) *claim {
	r.requireShortName(consumer)
	return &claim{delivery: delivery{consumer: consumer}, time: r.nowMillis(), deliveries: -1}
}

// examine claims a pending entry if it is idle, and drops it if its entry is gone. It does nothing and
// returns false if the command has to stop.
func (c *claim) examine(p pendingEntry, idle bool) bool {
	r := c.r
	e, exists := r.entryAt(p.id)
	c.examinedBytes += e.Size()
	switch {
	case c.examinedBytes > maxExaminedBytes, len(c.deleted)*len(c.name) > pageBytes:
		return false
	case !exists:
		c.acknowledge(p.id)
		c.deleted = append(c.deleted, idReply(p.id))
		return true
	case !idle:
		return true
	case c.justID:
		e.Value = nil
	}
	if !c.admit(e) {
		return false
	}
	reply, deliveries := idReply(p.id), p.deliveries
	if !c.justID {
		reply, deliveries = r.entry(r.keep(e)), saturatingSum(deliveries, 1)
	}
	if c.deliveries >= 0 {
		deliveries = c.deliveries
	}
	c.replies = append(c.replies, reply)
	c.assign(c.touch(c.consumer, r.nowMillis()), p.id, c.time, deliveries)
	return true
}

func (r *run) integerOr(arg []byte, otherwise refusal) int64 {
	n, valid := redisnum.ParseInt(arg)
	r.require(valid, otherwise)
	return n
}

// parseClaimOption takes the leading option of XCLAIM, and returns the other arguments.
func (r *run) parseClaimOption(c *claim, args [][]byte) [][]byte {
	switch option, hasValue := args[0], len(args) > 1; {
	case is(option, "force"):
		c.force = true
		return args[1:]
	case is(option, "justid"):
		c.justID = true
		return args[1:]
	case hasValue && is(option, "idle"):
		c.time = r.nowMillis() - r.integerOr(args[1], "ERR Invalid IDLE option argument for XCLAIM")
	case hasValue && is(option, "time"):
		c.time = r.integerOr(args[1], "ERR Invalid TIME option argument for XCLAIM")
	case hasValue && is(option, "retrycount"):
		c.deliveries = r.integerOr(args[1], "ERR Invalid RETRYCOUNT option argument for XCLAIM")
	case hasValue && is(option, "lastid"):
		c.lastID = r.streamID(args[1], 0)
	default:
		quoted, _, _ := bytes.Cut(option, []byte{0})
		r.fail(refusal("ERR Unrecognized XCLAIM option '" + string(quoted) + "'"))
		return nil
	}
	return args[2:]
}

func xclaim(r *run, args [][]byte) Reply {
	c := r.newClaim(args[1])
	c.group = r.requireGroup(args[0], NoGroupOrKey)
	c.minIdle = r.integerOr(args[2], "ERR Invalid min-idle-time argument for XCLAIM")
	var ids []StreamID
	for args = args[3:]; len(args) > 0; args = args[1:] {
		id, valid := ParseStreamID(args[0], 0)
		if !valid {
			break
		}
		ids = append(ids, id)
	}
	for len(args) > 0 {
		args = r.parseClaimOption(c, args)
	}
	if r.err != nil {
		return null
	}
	if c.time < 0 || c.time > r.nowMillis() {
		c.time = r.nowMillis()
	}
	if c.lastID.After(c.delivered) {
		c.moveTo(c.lastID, c.read)
	}
	for i, more := 0, true; i < len(ids) && more; i++ {
		if p, found := c.findPending(ids[i]); found {
			more = c.examine(p, r.idleSince(p.time) >= c.minIdle)
		} else if c.force {
			more = c.examine(pendingEntry{id: ids[i], deliveries: 1}, true)
		}
	}
	c.save()
	return array(c.replies...)
}

func xautoclaim(r *run, args [][]byte) Reply {
	c, count := r.newClaim(args[1]), int64(defaultClaims)
	c.minIdle = r.integerOr(args[2], "ERR Invalid min-idle-time argument for XAUTOCLAIM")
	entries := span{r.rangeLimit(args[3], false), allElements.to}
	for options := args[4:]; len(options) > 0; options = options[1:] {
		switch {
		case len(options) > 1 && is(options[0], "count"):
			const errCount = "ERR COUNT must be > 0"
			count, options = r.integerOr(options[1], errCount), options[1:]
			r.require(0 < count && count <= maxClaims, errCount)
		case is(options[0], "justid"):
			c.justID = true
		default:
			r.fail(errSyntax)
		}
	}
	c.group = r.requireGroup(args[0], NoGroupOrKey)
	if r.err != nil {
		return null
	}
	var cursor StreamID
	limit := min(count*examinedPerClaim, maxDeliveries)
	for i, p := range c.firstPending(&c.pending, entries, limit+1) {
		done := int64(i) == limit || int64(len(c.replies)+len(c.deleted)) == count
		if !done {
			done = !c.examine(p, r.idleSince(p.time) >= c.minIdle)
		}
		if done {
			cursor = p.id
			break
		}
	}
	c.save()
	return array(idReply(cursor), array(c.replies...), array(c.deleted...))
}
