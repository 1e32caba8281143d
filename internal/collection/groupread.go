package collection

import "strconv"

// This file has the part of XREADGROUP for one stream.

var (
	readGroupSpec   = &Spec{"xreadgroup", 7, Removes | Pops | Since5, Stream, readGroup}
	undeliveredSpec = &Spec{"undelivered", 4, Since5, Stream, undelivered}
)

// A command stops delivering at either limit instead of exceeding the budget, so that no backlog is too
// large for a consumer that gives no count (CG3). Both are part of the log format.
const (
	maxDeliveries    = 10_000
	maxDeliveryBytes = 4 << 20
)

// GroupRead has the options of XREADGROUP.
type GroupRead struct {
	Group, Consumer []byte
	Count           int64 // no limit unless it is positive
	NoAck           bool
}

// CheckNames returns the error reply for a name that is too long.
func (x GroupRead) CheckNames() error {
	if max(len(x.Group), len(x.Consumer)) > maxGroupNameBytes {
		return errGroupNameLimit
	}
	return nil
}

// Command returns the command that reads the consumer's pending entries after an ID. With the highest
// possible ID it delivers new entries instead, and its reply is null if there are none.
func (x GroupRead) Command(after StreamID) *Command {
	var noAck []byte
	if x.NoAck {
		noAck = []byte("noack")
	}
	return &Command{Spec: readGroupSpec, Args: [][]byte{x.Group, x.Consumer, after.Name(), strconv.AppendInt(nil, x.Count, 10), noAck}}
}

// UndeliveredCommand returns the command that counts the new entries for a group. It stops at a limit, or
// after a page. It only reads, and has the error replies of GroupRead.
func UndeliveredCommand(group []byte, limit int64) *Command {
	return &Command{Spec: undeliveredSpec, Args: [][]byte{group, strconv.AppendInt(nil, limit, 10)}}
}

func undelivered(r *run, args [][]byte) Reply {
	limit := min(r.integer(args[1]), pageElements)
	g := r.requireGroup(args[0], NoGroupOrKey)
	if g == nil {
		return null
	}
	n, size := int64(0), 0
	r.walk(r.entriesAfter(g.delivered), false, func(e Element) bool {
		n, size = n+1, size+e.Size()
		return n < limit && size < pageBytes
	})
	return integer(n)
}

// delivery is the entries that one command gives to a consumer.
type delivery struct {
	*group
	consumer []byte
	replies  []Reply
	bytes    int
}

// admit charges an entry, and reports whether it fits. The first one always does.
func (d *delivery) admit(e Element) bool {
	const itemsBesideFields = 3 // in the reply and in the patch
	d.bytes += e.Size() + (len(FieldsOf(e.Value))+itemsBesideFields)*elementOverhead + len(d.name) + len(d.consumer)
	return len(d.replies) == 0 || len(d.replies) < maxDeliveries && d.bytes <= maxDeliveryBytes
}

func readGroup(r *run, args [][]byte) Reply {
	d := delivery{group: r.requireGroup(args[0], NoGroupOrKey), consumer: args[1]}
	after, count, noAck := StreamIDOf(args[2]), r.integer(args[3]), len(args[4]) > 0
	r.requireShortName(d.consumer)
	if count <= 0 || count > maxDeliveries {
		count = maxDeliveries
	}
	switch {
	case r.err != nil:
		return null
	case after == maxStreamID:
		return d.deliverNew(count, noAck)
	}
	return d.deliverAgain(after, count)
}

// deliverNew changes nothing if there is no new entry. As in Redis 7.0, it does not even create the consumer.
func (d *delivery) deliverNew(count int64, noAck bool) Reply {
	r := d.r
	var ids []StreamID
	r.walk(r.entriesAfter(d.delivered), false, func(e Element) bool {
		if !d.admit(e) {
			return false
		}
		ids, d.replies = append(ids, StreamIDOf(e.Name)), append(d.replies, r.entry(r.keep(e)))
		return int64(len(ids)) < count
	})
	if len(ids) == 0 {
		return nullArray
	}
	c, numbers, read := d.touch(d.consumer, r.nowMillis()), r.numbering(), d.read
	for _, id := range ids {
		read = numbers.advance(read, id)
		if !noAck {
			d.assign(c, id, r.nowMillis(), 1)
		}
	}
	d.moveTo(ids[len(ids)-1], read)
	d.save()
	return array(d.replies...)
}

func (d *delivery) deliverAgain(after StreamID, count int64) Reply {
	r := d.r
	c := d.touch(d.consumer, r.nowMillis())
	for _, p := range d.firstPending(&c.pending, span{after.next().key(), allElements.to}, count) {
		e, exists := r.entryAt(p.id)
		if !d.admit(e) {
			break
		}
		if !exists {
			d.replies = append(d.replies, array(idReply(p.id), nullArray))
			continue
		}
		d.replies = append(d.replies, r.entry(r.keep(e)))
		d.assign(c, p.id, r.nowMillis(), saturatingSum(p.deliveries, 1))
	}
	d.save()
	return array(d.replies...)
}

// entryAt returns an entry, which is valid until the next read.
func (r *run) entryAt(id StreamID) (e Element, exists bool) {
	e.Name = id.Name()
	e.Value, exists = r.get(e.Name)
	return e, exists
}

func idReply(id StreamID) Reply { return bulk([]byte(id.String())) }
