package rowcache

import "github.com/ringfort/ringfort/raftstore/state"

// View is a shard's rows for a scan, which keeps reading one state while the shard applies more entries.
//
// Every change gives its key a version above all that the shard has had. A row whose version is not above
// the view's has therefore not changed since, unless a Reset lies between the two.
type View struct {
	Shard   *Shard
	Index   uint64 // the applied index of the state
	Version uint64 // the shard's last version at that index
}

// Get returns what a key holds in the view, if that is known. Its data is appended to buf only with
// withData. hit counts the read, which protects the row from eviction.
func (v *View) Get(key, buf []byte, withData, hit bool) (value state.Value, known bool) {
	s := v.Shard
	s.mu.RLock()
	defer s.mu.RUnlock()
	if v.Index < s.resetAt || v.Index > s.index {
		return value, false
	}
	set, id := s.lock(key)
	defer set.Unlock()
	way := set.find(id)
	if way < 0 {
		return value, false
	}
	value = set.read(way)
	if value.Version > v.Version {
		return state.Value{}, false
	}
	if hit {
		set.hit(way)
	}
	if withData {
		buf = append(buf, value.Data...)
	}
	value.Data = buf
	return value, true
}

// Add offers what a key holds in the view, as a row that may displace only spare ones.
func (v *View) Add(key []byte, value state.Value) { v.Shard.add(v.Index, key, value, spare) }
