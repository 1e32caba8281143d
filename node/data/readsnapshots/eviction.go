package readsnapshots

import (
	"container/list"

	"github.com/ringfort/ringfort/raftstore/state/replica"
)

// This file chooses the snapshots that give way at a limit. Its functions require the table's mutex.

// owner has the snapshots of one user. Those with open views are in no queue, and never give way.
type owner struct {
	name  string
	units int

	finished queue // of listings that have had their last page
	unread   queue // read only by the scan that has opened them
	reread   queue
}

// queue has entries in the order of their last use.
type queue struct {
	entries list.List
	units   int
}

// oldest returns nil if the queue is empty.
func (q *queue) oldest() *entry {
	if front := q.entries.Front(); front != nil {
		return front.Value.(*entry)
	}
	return nil
}

// requeue moves an entry to the end of the queue for its state.
func (e *entry) requeue() {
	e.dequeue()
	switch {
	case e.views > 0:
		return
	case e.finished:
		e.queue = &e.owner.finished
	case e.reread:
		e.queue = &e.owner.reread
	default:
		e.queue = &e.owner.unread
	}
	e.place = e.queue.entries.PushBack(e)
	e.queue.units += e.units
}

func (e *entry) dequeue() {
	if e.queue != nil {
		e.queue.entries.Remove(e.place)
		e.queue.units -= e.units
		e.queue, e.place = nil, nil
	}
}

// leastUseful returns the user's snapshot that gives way first, or nil. Most first pages have no second,
// so a snapshot that was read again outlasts them. That holds only while such snapshots are at most half
// of all, because abandoned ones would otherwise leave no room for a new listing.
func (o *owner) leastUseful() *entry {
	if e := o.finished.oldest(); e != nil {
		return e
	}
	unread, reread := o.unread.oldest(), o.reread.oldest()
	switch {
	case unread == nil:
		return reread
	case o.reread.units > o.units/2 && reread.lastUse < unread.lastUse:
		return reread
	}
	return unread
}

// makeRoomFor removes entries until the limits hold for a user who has just been charged for a new one.
func (t *Table) makeRoomFor(requester *owner) (evicted []*entry, _ replica.NoSnapshot) {
	for requester.units > MaxPerUser || t.units > MaxPerNode {
		var victim *entry
		cause, refusal := errUserLimit, errUserBusy
		if requester.units > MaxPerUser {
			victim = requester.leastUseful()
		} else {
			victim = t.leastUseful(requester)
			cause, refusal = errNodeLimit, errNodeBusy
		}
		if victim == nil {
			return evicted, refusal
		}
		if !victim.finished {
			t.stats.Evicted++
		}
		t.remove(victim, cause)
		evicted = append(evicted, victim)
	}
	return evicted, ""
}

// leastUseful returns the node's snapshot that gives way first, or nil. Unless a listing has finished, it
// belongs to the user who has the most. No user loses one to another within an equal share of the limit.
func (t *Table) leastUseful(requester *owner) (victim *entry) {
	share := MaxPerNode / len(t.owners)
	for _, o := range t.owners {
		e := o.leastUseful()
		if e == nil || !e.finished && o != requester && o.units <= share {
			continue
		}
		if victim == nil || e.givesWayBefore(victim) {
			victim = e
		}
	}
	return victim
}

// givesWayBefore compares the snapshots of two users.
func (e *entry) givesWayBefore(other *entry) bool {
	switch {
	case e.finished != other.finished:
		return e.finished
	case e.owner.units != other.owner.units:
		return e.owner.units > other.owner.units
	}
	return e.lastUse < other.lastUse
}
