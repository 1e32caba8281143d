package mvcc

import "bytes"

// Put is etcd's PutRequest. With PrevKV, it returns the previous version in KVs, if there is one.
type Put struct {
	Key, Value                       []byte
	Lease                            int64
	PrevKV, IgnoreValue, IgnoreLease bool
}

func (*Put) kind() kind { return kindPut }

func (r *Put) code(c *codec) {
	c.int(&r.Lease)
	c.flags(&r.PrevKV, &r.IgnoreValue, &r.IgnoreLease)
	c.bytes(&r.Key)
	c.bytes(&r.Value)
}

// Effect implements Request.
func (*Put) Effect() Effect { return Adds }

func (r *Put) run(s *store) (Response, error) {
	if err := r.check(s); err != nil {
		return Response{}, err
	}
	return r.apply(s), nil
}

func (r *Put) check(s *store) error {
	switch {
	case len(r.Key) > MaxKeyBytes:
		return ErrKeyTooLarge
	case r.Lease != 0 && s.lease(r.Lease) == nil:
		return ErrLeaseNotFound
	case (r.IgnoreValue || r.IgnoreLease) && s.live(r.Key) == nil:
		return ErrKeyNotFound
	}
	return nil
}

func (r *Put) apply(s *store) Response {
	res := Response{Revision: s.Revision + 1}
	kv := KeyValue{Key: r.Key, Value: r.Value, CreateRevision: res.Revision, ModRevision: res.Revision, Version: 1, Lease: r.Lease}
	old := s.live(r.Key)
	if old != nil {
		kv.CreateRevision = old.created
		kv.Version = old.number + 1
		if r.PrevKV {
			res.KVs = []KeyValue{s.keep(r.Key, old, true)}
		}
		if r.IgnoreValue {
			kv.Value = bytes.Clone(s.valueOf(old))
		}
		if r.IgnoreLease {
			kv.Lease = old.lease
		}
	}
	s.write(&kv, old)
	return res
}

// write makes a put or a deletion the next event of the new revision.
func (s *store) write(kv *KeyValue, old *version) {
	s.record(kv, s.events, old)
	s.events++
}

// record stores an event that ends the version old, which is nil if the key does not exist.
func (s *store) record(kv *KeyValue, index int64, old *version) {
	at := Position{kv.ModRevision, index}
	s.insert(eventKey(at), encode(kv, kv.Size()))
	var oldLease int64
	if old != nil {
		oldLease = old.lease
		ended := version{Position: old.Position, created: old.created, number: old.number, lease: old.lease}
		s.records.Set(replacedKey(kv.Key, at), encode(&ended, itemOverhead))
	}
	if oldLease != 0 && oldLease != kv.Lease {
		s.records.Delete(attachedKey(oldLease, kv.Key))
	}
	if kv.Lease != 0 && kv.Lease != oldLease {
		s.records.Set(attachedKey(kv.Lease, kv.Key), nil)
	}
	live := keyIn(spaceLive, kv.Key)
	s.recount(live, old != nil, kv.Version != 0)
	if kv.Version == 0 {
		s.records.Delete(live)
		s.records.Set(keyIn(spaceDeleted, kv.Key), encode(&at, positionBytes))
		return
	}
	v := version{Position: at, created: kv.CreateRevision, number: kv.Version, lease: kv.Lease}
	if len(kv.Value) <= maxInlineBytes {
		v.inline = true
		v.value = kv.Value
	}
	s.records.Set(live, encode(&v, itemOverhead+len(v.value)))
}
