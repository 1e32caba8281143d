package state

import (
	"crypto/sha256"
	"encoding/binary"
	"iter"
)

// This file keeps apart the users who send the same client ID (docs/design/exactly-once.md).

// Owner is the user to whom a request ID belongs. Requests of different owners never meet in the
// request table. A request of NoOwner meets those of every owner, because it may be another attempt of
// any of them. Owners are in the log only from cluster version 4 on.
type Owner uint64

// NoOwner is the owner of a request whose user is unknown or was not recorded.
const NoOwner Owner = 0

// OwnerOf returns the owner for a user's name, which is empty without authentication.
func OwnerOf(user string) Owner {
	if user == "" {
		return NoOwner
	}
	sum := sha256.Sum256([]byte(user))
	return Owner(max(binary.BigEndian.Uint64(sum[:]), 1))
}

// meets reports whether two requests with the same client ID and number count as the same request.
func (o Owner) meets(other Owner) bool { return o == other || o == NoOwner || other == NoOwner }

const (
	ownerBytes = 8
	// formatOwners is added to the format of an entry or a page if and only if it names an owner.
	formatOwners = 0x80
)

func (o Owner) appendTo(dst []byte) []byte { return binary.BigEndian.AppendUint64(dst, uint64(o)) }

func (c *cursor) owner() Owner {
	if b := c.bytes(ownerBytes); c.ok() {
		return Owner(binary.BigEndian.Uint64(b))
	}
	return NoOwner
}

// clientSet has the clients of a request table. Those with the same ID form a list, in the order of
// their owners so that it does not depend on their arrival (RS4). Most lists have one element.
type clientSet struct {
	first  map[ClientID]*client // looked up, never ranged over (RS2)
	count  int
	shares map[Owner]*requestShare // of the owners that have a client
}

func (s *clientSet) shareOf(owner Owner) requestShare {
	if share := s.shares[owner]; share != nil {
		return *share
	}
	return requestShare{}
}

// withID yields the client of each owner of an ID.
func (s *clientSet) withID(id ClientID) iter.Seq[*client] {
	return func(yield func(*client) bool) {
		for c := s.first[id]; c != nil && yield(c); {
			c = c.next
		}
	}
}

// find returns nil for an unknown client.
func (s *clientSet) find(id ClientID, owner Owner) *client {
	for c := range s.withID(id) {
		if c.owner == owner {
			return c
		}
	}
	return nil
}

// add creates a client that is not in the set.
func (s *clientSet) add(id ClientID, owner Owner) *client {
	c, first := &client{id: id, owner: owner}, s.first[id]
	link := &first
	for *link != nil && (*link).owner < owner {
		link = &(*link).next
	}
	c.next, *link = *link, c
	s.first[id] = first
	s.count++
	if s.shares[owner] == nil {
		s.shares[owner] = new(requestShare)
	}
	c.share = s.shares[owner]
	c.share.clients++
	return c
}

func (s *clientSet) remove(c *client) {
	first := s.first[c.id]
	link := &first
	for *link != c {
		link = &(*link).next
	}
	*link, c.next = c.next, nil
	s.count--
	c.share.clients--
	if c.share.clients == 0 {
		delete(s.shares, c.owner)
	}
	if first == nil {
		delete(s.first, c.id)
	} else {
		s.first[c.id] = first
	}
}
