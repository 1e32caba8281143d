package mvcc

import (
	"bytes"
	"math"
)

// Lease is the replicated part of a lease. When it was last renewed is known only to the shard's leader.
type Lease struct {
	ID int64
	// TTL is in seconds.
	TTL int64
	// Serial tells it from other leases that have had its ID. It is State.Grants after its grant.
	Serial int64
}

func (l *Lease) code(c *codec) { c.ints(&l.ID, &l.TTL, &l.Serial) }

// lease returns the lease with an ID, or nil.
func (s *store) lease(id int64) *Lease {
	var l Lease
	if !s.load(leaseKey(spaceLease, id), &l) {
		return nil
	}
	return &l
}

// Grant creates a lease, and returns it in Leases. The ID is not 0.
type Grant struct{ ID, TTL int64 }

func (*Grant) kind() kind      { return kindGrant }
func (r *Grant) code(c *codec) { c.ints(&r.ID, &r.TTL) }

// Effect implements Request.
func (*Grant) Effect() Effect { return Adds }

func (r *Grant) run(s *store) (Response, error) {
	if r.ID == 0 {
		return Response{}, ErrLeaseNotFound
	}
	if s.lease(r.ID) != nil {
		return Response{}, ErrLeaseExists
	}
	s.Grants++
	s.Leases++
	l := Lease{ID: r.ID, TTL: r.TTL, Serial: s.Grants}
	s.insert(leaseKey(spaceLease, l.ID), encode(&l, itemOverhead))
	return Response{Revision: s.Revision, Leases: []Lease{l}}, nil
}

// Revoke removes a lease, and deletes its keys in one revision. Like a [Delete], it returns More if it needs
// further steps.
type Revoke struct {
	ID int64
	// Serial, unless it is 0, must be that of the lease.
	Serial int64
}

func (*Revoke) kind() kind      { return kindRevoke }
func (r *Revoke) code(c *codec) { c.ints(&r.ID, &r.Serial) }

// Effect implements Request.
func (*Revoke) Effect() Effect { return Removes }

func (r *Revoke) run(s *store) (Response, error) {
	l := s.lease(r.ID)
	if l == nil || r.Serial != 0 && r.Serial != l.Serial {
		return Response{}, ErrLeaseNotFound
	}
	s.erase(leaseKey(spaceLease, l.ID))
	s.Leases--
	if next := s.deleteAttached(l.ID, nil); next != nil {
		return s.suspend(&deletion{lease: l.ID, rest: Span{Key: next}}), nil
	}
	return Response{Revision: s.current()}, nil
}

// attached reads some keys of a lease, from a key on.
func (s *store) attached(id int64, from []byte) *chunk {
	prefix := leaseKey(spaceAttached, id)
	end := leaseKey(spaceAttached, id+1)
	if uint64(id) == math.MaxUint64 {
		end = []byte{spaceAttached + 1}
	}
	keys := &chunk{limit: chunkRecords}
	keys.readFrom(s.records, attachedKey(id, from), end, len(prefix))
	return keys
}

// deleteAttached deletes some keys of a lease, and returns the first that remains.
func (s *store) deleteAttached(id int64, from []byte) (next []byte) {
	keys := s.attached(id, from)
	for i := range keys.len() {
		key, _ := keys.at(i)
		s.write(&KeyValue{Key: key, ModRevision: s.Revision + 1}, s.live(key))
	}
	return keys.next
}

// GetLease returns a lease in Leases. With Keys, it also returns one page of its keys from From on, in KVs
// that have only a Key. With More, that page has ended before Next.
type GetLease struct {
	ID   int64
	Keys bool
	From []byte
}

func (*GetLease) kind() kind { return kindGetLease }

func (r *GetLease) code(c *codec) {
	c.int(&r.ID)
	c.flags(&r.Keys)
	c.bytes(&r.From)
}

// Effect implements Request.
func (*GetLease) Effect() Effect { return Reads }

// run returns no Leases instead of a refusal, because etcd reports an unknown lease with a revision.
func (r *GetLease) run(s *store) (Response, error) {
	res := Response{Revision: s.Revision}
	l := s.lease(r.ID)
	if l == nil {
		return res, nil
	}
	res.Leases = []Lease{*l}
	if r.Keys {
		keys := s.attached(l.ID, r.From)
		for i := range keys.len() {
			key, _ := keys.at(i)
			res.KVs = append(res.KVs, s.copyOf(KeyValue{Key: key}))
		}
		res.More = keys.next != nil
		res.Next = keys.next
	}
	return res, nil
}

// ListLeases returns one page of Leases. From is empty, or the Next of the page before, which had More.
type ListLeases struct{ From []byte }

func (*ListLeases) kind() kind      { return kindListLeases }
func (r *ListLeases) code(c *codec) { c.bytes(&r.From) }

// Effect implements Request.
func (*ListLeases) Effect() Effect { return Reads }

func (r *ListLeases) run(s *store) (Response, error) {
	res := Response{Revision: s.Revision}
	p := s.newPage()
	s.records.Walk(keyIn(spaceLease, r.From), []byte{spaceLease + 1}, func(key, record []byte) bool {
		if p.full() {
			res.More = true
			res.Next = bytes.Clone(key[1:])
			return false
		}
		var l Lease
		s.parse(record, &l)
		res.Leases = append(res.Leases, l)
		return s.records.Keep(itemOverhead)
	})
	return res, nil
}
