package state

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/ringfort/ringfort/shardmap"
)

// This file carries the request table of a demoted primary over to its standby (SB14). Results do not record
// their slots, so a shard takes those of every shard with which it has a slot in common.

// savedResult is an answer, or with version 0 says that the client has closed all numbers below number. It is
// encoded as the client's 16 bytes, the owner as u64 BE, three uvarints, and the detail with its length.
// Backup locations store this form.
type savedResult struct {
	client   ClientID
	owner    Owner
	notAfter uint64
	number   uint64
	version  uint64
	detail   string
}

func (r *savedResult) appendTo(dst []byte) []byte {
	dst = r.owner.appendTo(append(dst, r.client[:]...))
	return appendBytes(appendUvarints(dst, r.notAfter, r.number, r.version), []byte(r.detail))
}

// PageCursor is a position among the keys of a view of the store, like scan.Cursor.
type PageCursor interface {
	SeekGE(key []byte) bool
	Next() bool
	Key() []byte
	ValueAndErr() ([]byte, error)
	Error() error
}

// SaveResults calls add for each encoded result that has not expired, in the pages after an index of the request
// table whose shard begins at from. Once add has returned false, it stops at the end of that page, and returns
// its index. After the last page it returns 0.
func SaveResults(at PageCursor, from shardmap.Slot, after, now uint64, add func(result []byte) (more bool)) (uint64, error) {
	_, end := requestSpan(from)
	for found := at.SeekGE(appendRequestKey(nil, from, after+1)); found && bytes.Compare(at.Key(), end) < 0; found = at.Next() {
		index, ok := parseRequestKey(at.Key(), from)
		if !ok {
			return 0, corrupt("request table key %x", at.Key())
		}
		value, err := at.ValueAndErr()
		if err != nil {
			return 0, err
		}
		t := newTable(defaultLimits)
		if err := t.loadPage(index, value, &AppliedState{ShardTime: MaxVersion, LastVersion: MaxVersion}); err != nil {
			return 0, err
		}
		if p := t.pages.newest; p.horizon >= now && !p.save(add) {
			return index, nil
		}
	}
	return 0, at.Error()
}

func (p *page) save(add func(result []byte) bool) bool {
	more := true
	for _, c := range p.mentions {
		if c.lowestOpen > 1 {
			r := savedResult{client: c.id, owner: c.owner, notAfter: p.horizon, number: c.lowestOpen}
			more = add(r.appendTo(nil)) && more
		}
	}
	for _, a := range p.recorded {
		r := savedResult{a.client.id, a.client.owner, p.horizon, a.number, a.version, a.detail}
		more = add(r.appendTo(nil)) && more
	}
	return more
}

// emptyReplay precedes saved results in the value of an OpReplay.
var emptyReplay = new(Replay).Encode()

// ReplayOfResults returns the encoded replay with which a standby adopts some results of SaveResults.
func ReplayOfResults(results []byte) []byte { return slices.Concat(emptyReplay, results) }

// maxSavedResults keeps the page of one replay within what a page can have.
const maxSavedResults = MaxEntryOps / 2

// decodeSavedResults returns them in the order of their versions, which a page requires.
func decodeSavedResults(b []byte) (all []savedResult, ok bool) {
	c := cursor{b: b}
	for len(c.b) > 0 && c.ok() {
		var r savedResult
		copy(r.client[:], c.bytes(uint64(len(r.client))))
		r.owner, r.notAfter = c.owner(), c.uvarint()
		r.number, r.version = c.uvarint(), c.limited(maxFloor)
		r.detail = string(c.bytes(c.limited(fingerprintBytes + maxKept)))
		if _, sound := keptAnswer(r.version, r.detail); !sound || r.number == 0 || len(all) == maxSavedResults {
			return nil, false
		}
		all = append(all, r)
	}
	slices.SortStableFunc(all, func(a, b savedResult) int { return cmp.Compare(a.version, b.version) })
	return all, c.ok()
}

// adoptResults adds saved results to the request table. Repeating it changes no answer.
func (m *Machine) adoptResults(encoded []byte) Result {
	t, now := m.requests, m.position.ShardTime
	results, ok := decodeSavedResults(encoded)
	most := t.limits.within(2 * mostRoom) // what several users can reach
	switch {
	case !ok:
		return Result{Verdict: Faulted}
	case m.site.mode != Standby:
		return Result{Verdict: CondFailed}
	case t.current != nil: // the versions of the entry's page would be out of order
		return Result{Verdict: Busy}
	case t.records >= most.records || t.detail >= most.detail || t.clients.count >= most.clients:
		return Result{Verdict: TableFull}
	}
	for _, r := range results {
		if r.notAfter < now {
			continue
		}
		c := t.clients.find(r.client, r.owner)
		if c == nil {
			c = t.clients.add(r.client, r.owner)
		}
		t.touch(c)
		t.current.merged = true
		c.notAfter = max(c.notAfter, min(r.notAfter, now+maxRequestAheadMicros))
		if r.version == 0 {
			t.closeBelow(c, r.number)
		} else if _, known := c.answers.find(r.number); !known && r.number >= c.lowestOpen {
			t.remember(recorded{client: c, number: r.number, version: r.version, detail: r.detail})
			m.position.LastVersion = max(m.position.LastVersion, r.version)
		}
	}
	return Result{Verdict: Applied, Detail: &Detail{Part: int(m.record.Arc.To)}}
}
