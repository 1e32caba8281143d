package client

import (
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

// Explanation describes where a call was served and where its time went; see [Explain].
type Explanation struct {
	Slot     uint32        // hash slot of the key
	Attempts int           // number of times that the operation was sent to a node
	Total    time.Duration // duration of the call, including connecting, pauses and all attempts

	// The remaining fields describe one attempt: the successful one or, if the call failed, the
	// slowest one that a node answered, not counting immediate redirects. If there was no such
	// attempt, they say only where the client tried last.

	Shard    uint64 // 0 if the client did not know the shard
	Node     string // ID of the node
	NodeName string // empty if the client does not know it
	By       ServedBy
	// RoundTrip is the time from sending the operation until its response was received, or 0
	// without a response.
	RoundTrip time.Duration
	// Stages divides the part of RoundTrip that was spent on the node. It is nil without a
	// response, or if the node runs a version that does not report stages.
	Stages *Stages
	// Hold is the part of Stages.Queue in which a write waited for readers that held its range. Check is
	// the part of Stages.Quorum in which the ranges of a transaction were checked.
	Hold, Check time.Duration

	// Runs is how often Update or View has run its function, and Conflict is the key or the start of the
	// range that has caused the last repetition. Except for Total, the other fields describe the last commit.
	Runs     int
	Conflict string
}

// Stages divides the time that an operation spent on a node into consecutive parts. If the
// operation failed, the stage in which it was stuck has all the time until the failure.
type Stages struct {
	Queue  time.Duration // waiting to be proposed, or for a round of leadership confirmation
	Lease  time.Duration // a write waiting for cache leases to be revoked
	Sync   time.Duration // the leader syncing a write to its own log
	Quorum time.Duration // waiting for a majority to store a write or to confirm the leader
	Apply  time.Duration // applying a write, or catching up and reading a value
}

// Total returns the sum of the stages.
func (s Stages) Total() time.Duration { return s.Queue + s.Lease + s.Sync + s.Quorum + s.Apply }

// ExplainOption is an option that reads and writes both accept.
type ExplainOption interface {
	ReadOption
	WriteOption
}

// Explain makes a call overwrite *e with its route and timing, whether it succeeds or fails.
// A read with this option bypasses the cache. GetMany, PutMany and DeleteMany reject it.
//
// The node is asked to give up slightly before the call's deadline, by at most 100 ms, so that
// a call that times out can still learn in which stage it was stuck.
func Explain(e *Explanation) ExplainOption {
	return paramOption(func(p *params) {
		p.used |= optExplain
		if e == nil {
			p.reject("Explain requires a non-nil Explanation")
			return
		}
		*e, p.explanation = Explanation{}, e
	})
}

// rejectExplain is for calls with several keys, whose routes and times differ.
func (p *params) rejectExplain() {
	if p.explanation != nil {
		p.reject("Explain describes a single operation: use a separate call for each key")
	}
}

// askForTiming changes an operation as Explain describes.
func askForTiming(op *kvv1.Operation) {
	op.Explain = true
	op.TimeLeftUs -= min(op.TimeLeftUs/8, micros(100*time.Millisecond))
}

// explainAnswer notes an answered attempt if it is the one to describe.
func (d *driver) explainAnswer(c *call) {
	e, answer, roundTrip := c.explanation, c.try.answer, d.client.now()-c.try.at
	if answer.GetError() != nil && (isPlainRedirect(answer) || roundTrip < e.RoundTrip) {
		return
	}
	d.explainRoute(c)
	e.By, e.RoundTrip, e.Stages = servedBy(answer.GetServedBy()), max(roundTrip, 1), nil
	if t := answer.GetTiming(); t != nil {
		us := func(n uint64) time.Duration { return time.Duration(n) * time.Microsecond }
		e.Stages = &Stages{Queue: us(t.QueueUs), Lease: us(t.LeaseUs), Sync: us(t.SyncUs), Quorum: us(t.QuorumUs), Apply: us(t.ApplyUs)}
		e.Hold, e.Check = us(t.HoldUs), us(t.CheckUs)
	}
}

// isPlainRedirect reports whether a node has sent an operation elsewhere without working on it.
func isPlainRedirect(a *kvv1.Answer) bool {
	kind, t := a.GetError().GetKind(), a.GetTiming()
	return (kind == kvv1.ErrorKind_ERROR_KIND_NOT_LEADER || kind == kvv1.ErrorKind_ERROR_KIND_WRONG_SHARD) && t.GetQueueUs() == t.GetTotalUs()
}

// explainEnd completes the explanation of a call that has finished.
func (d *driver) explainEnd(c *call) {
	e := c.explanation
	e.Slot, e.Attempts, e.Total = uint32(c.slot), c.attempts, d.client.now()-d.began
	if e.RoundTrip == 0 && c.try.conn != nil {
		d.explainRoute(c)
	}
}

// explainRoute notes where the call's latest attempt went.
func (d *driver) explainRoute(c *call) {
	e, t := c.explanation, &d.client.topology
	t.mu.Lock()
	m := t.current
	t.mu.Unlock()
	e.Shard, e.Node, e.NodeName = uint64(c.try.shard), "", ""
	if rec, known := m.Lookup(c.slot); known && e.Shard == 0 { // it was sent before the map had arrived
		e.Shard = uint64(rec.Shard)
	}
	if id := c.try.conn.known.Load(); id != nil {
		node, _ := m.Node(*id)
		e.Node, e.NodeName = string(*id), node.Name
	}
}
