package state

import (
	"encoding/binary"
	"iter"
	"maps"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// This file keeps the registrations of a shard's ephemeral keys, in memory and among its own keys.
// Package ephemeral decides when one has run out.

// Bounds of a shard's ephemeral keys, which Room scales. Like those of the request table, they decide
// what is applied. A split or a merge may exceed them, and so may several users together (see
// Rules.exceeds).
const (
	MaxEphemeralKeys     = 32 << 10
	MaxEphemeralKeyBytes = 4 << 20 // of the keys alone, since values are not kept in memory
)

// The range of an ephemeral key's TTL.
const (
	MinEphemeralTTL = 2 * time.Second
	MaxEphemeralTTL = 24 * time.Hour
)

// KeyOwner is who keeps ephemeral keys alive. Equal IDs of different users are different owners.
type KeyOwner struct {
	User Owner
	ID   [16]byte
}

// Registration ties an ephemeral key to its owner. It is never modified.
type Registration struct {
	Key     string
	Owner   KeyOwner
	TTL     time.Duration
	Version uint64 // of the put that created it
}

// Eviction returns the operation that removes the key, unless it has been registered again.
func (r *Registration) Eviction() Op {
	return Op{Kind: OpEvict, Key: []byte(r.Key), Condition: IfVersion, IfVersion: r.Version}
}

// RegistrationChange is the beginning or the end of a registration.
type RegistrationChange struct {
	*Registration
	Ended bool
}

// RegistrationChanges returns what the last call of ApplyEntry has changed, in order. The slice is
// the caller's.
func (m *Machine) RegistrationChanges() []RegistrationChange { return m.ephemeral.changes }

// Registrations yields all registrations, in no order.
func (m *Machine) Registrations() iter.Seq[*Registration] { return maps.Values(m.ephemeral.byKey) }

// registrations is a function of the stored ones (RS4). It has exactly the keys whose values are
// marked as ephemeral (EK1). The order of its map affects neither stored bytes nor answers.
type registrations struct {
	byKey   map[string]*Registration
	bytes   int
	shares  map[Owner]ephemeralShare // of the users that have a key
	changes []RegistrationChange
}

func (s *registrations) add(r *Registration) {
	if s.byKey == nil {
		s.byKey, s.shares = make(map[string]*Registration), make(map[Owner]ephemeralShare)
	}
	s.byKey[r.Key] = r
	s.count(r.Owner.User, 1, len(r.Key))
}

func (s *registrations) count(user Owner, keys, bytes int) {
	s.bytes += bytes
	share := s.shares[user]
	s.shares[user] = ephemeralShare{share.keys + keys, share.bytes + bytes}
	if share.keys+keys == 0 {
		delete(s.shares, user)
	}
}

// hasRoom reports whether the key of an ephemeral put may be registered.
func (s *registrations) hasRoom(op *Op, rules Rules, room Room) bool {
	own := s.shares[op.KeyOwner.User]
	full := rules.isFull(len(s.byKey), own.keys, room.Times(MaxEphemeralKeys)) ||
		rules.exceeds(s.bytes+len(op.Key), own.bytes+len(op.Key), room.Times(MaxEphemeralKeyBytes))
	return !full || s.byKey[string(op.Key)] != nil
}

// owns reports whether the key of an operation belongs to the operation's owner.
func (s *registrations) owns(op *Op) bool {
	r := s.byKey[string(op.Key)]
	return r != nil && r.Owner == *op.KeyOwner
}

// register follows an ephemeral put that was applied.
func (m *Machine) register(w Writer, op *Op, version uint64) error {
	if err := m.unregister(w, op.Key); err != nil {
		return err
	}
	return m.putRegistration(w, &Registration{
		Key: string(op.Key), Owner: *op.KeyOwner, TTL: time.Duration(op.TTL) * time.Microsecond, Version: version,
	})
}

func (m *Machine) putRegistration(w Writer, r *Registration) error {
	m.ephemeral.add(r)
	m.ephemeral.changes = append(m.ephemeral.changes, RegistrationChange{Registration: r})
	m.key = appendRegistrationKey(m.key[:0], m.record.Arc.From, r.Key)
	m.value = r.appendTo(m.value[:0])
	return w.Set(m.key, m.value)
}

// unregister ends the registration of a key, if it has one.
func (m *Machine) unregister(w Writer, key []byte) error {
	r := m.ephemeral.byKey[string(key)]
	if r == nil {
		return nil
	}
	delete(m.ephemeral.byKey, r.Key)
	m.ephemeral.count(r.Owner.User, -1, -len(r.Key))
	m.ephemeral.changes = append(m.ephemeral.changes, RegistrationChange{Registration: r, Ended: true})
	m.key = appendRegistrationKey(m.key[:0], m.record.Arc.From, r.Key)
	return w.Delete(m.key)
}

// evict applies an OpEvict. Its result has a version only if the key was removed.
func (m *Machine) evict(w Batch, slot shardmap.Slot, op *Op) (Result, error) {
	if r := m.ephemeral.byKey[string(op.Key)]; r == nil || r.Version != op.IfVersion {
		return Result{Verdict: Applied}, nil // EK2
	}
	version, err := m.nextVersion()
	if err != nil {
		return Result{}, err
	}
	m.changed(w, Change{Kind: ChangeExpire, Version: version, Key: op.Key})
	return Result{Verdict: Applied, Version: version}, m.remove(w, slot, op.Key)
}

// handOverRegistrations moves the registrations of some slots to another shard.
func (m *Machine) handOverRegistrations(w Writer, to *Machine, slots shardmap.Arc) error {
	for _, r := range m.ephemeral.byKey {
		key := []byte(r.Key)
		if !slots.Contains(shardmap.SlotOf(key)) {
			continue
		}
		if err := m.unregister(w, key); err != nil {
			return err
		}
		if err := to.putRegistration(w, r); err != nil {
			return err
		}
	}
	return nil
}

// needsOwner reports whether the operation must have a KeyOwner.
func (o *Op) needsOwner() bool {
	return o.Expiry == WithOwner || o.Condition == IfOwned || o.Condition == IfAbsentOrOwned
}

func (o *Op) validateOwner() error {
	ttl := time.Duration(o.TTL) * time.Microsecond
	switch {
	case o.needsOwner() != (o.KeyOwner != nil):
		return kverr.New(kverr.Invalid, "an owner is required for an ephemeral put or a condition on the owner, and is not allowed otherwise")
	case o.Expiry == WithOwner && (ttl < MinEphemeralTTL || ttl > MaxEphemeralTTL):
		return kverr.New(kverr.Invalid, "the TTL of an ephemeral key must be between %v and %v, not %v", MinEphemeralTTL, MaxEphemeralTTL, ttl)
	}
	return nil
}

// A stored registration: format u8 = 1, the owner, and the TTL in µs and the version as uvarints. An
// owner is its user as u64 BE and its ID.
const (
	registrationFormat = 1
	keyOwnerBytes      = ownerBytes + len(KeyOwner{}.ID)
)

func appendRegistrationKey(dst []byte, from shardmap.Slot, key string) []byte {
	return append(append(appendHeader(dst, from, kindOwn), ownRegistrations), key...)
}

func (o *KeyOwner) appendTo(dst []byte) []byte { return append(o.User.appendTo(dst), o.ID[:]...) }

func (c *cursor) keyOwner() KeyOwner {
	o := KeyOwner{User: c.owner()}
	copy(o.ID[:], c.bytes(uint64(len(o.ID))))
	return o
}

func (r *Registration) appendTo(dst []byte) []byte {
	dst = r.Owner.appendTo(append(dst, registrationFormat))
	return binary.AppendUvarint(binary.AppendUvarint(dst, uint64(r.TTL.Microseconds())), r.Version)
}

func loadRegistrations(r Reader, arc shardmap.Arc) (s registrations, err error) {
	from := ownKey(arc.From, ownRegistrations)
	err = r.Scan(from, ownKey(arc.From, ownRegistrations+1), func(k, value []byte) error {
		key := k[len(from):]
		if checkKey(key) != nil || !arc.Contains(shardmap.SlotOf(key)) {
			return corrupt("key %x is not that of a registration in slots %v", k, arc)
		}
		c, err := open("stored registration", value, registrationFormat)
		if err != nil {
			return err
		}
		s.add(&Registration{
			Key: string(key), Owner: c.keyOwner(),
			TTL: time.Duration(c.limited(maxTTLMicros)) * time.Microsecond, Version: c.limited(MaxVersion),
		})
		return c.finish("stored registration")
	})
	return s, err
}
