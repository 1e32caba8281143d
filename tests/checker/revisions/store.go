package revisions

import (
	"fmt"
	"maps"
	"slices"
	"sort"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// store is the namespace at all its revisions.
type store struct {
	events   [][]*mvccpb.Event             // by revision; 0 and 1 have none
	versions map[string][]*mvccpb.KeyValue // of each key, with its deletions
	keys     []string                      // sorted
	leased   map[int64][]*mvccpb.KeyValue  // the versions with each lease
}

func newStore(log []*mvccpb.Event) (*store, error) {
	s := &store{events: make([][]*mvccpb.Event, 2), versions: make(map[string][]*mvccpb.KeyValue), leased: make(map[int64][]*mvccpb.KeyValue)}
	for _, e := range log {
		kv := e.Kv
		if kv.ModRevision == s.last()+1 {
			s.events = append(s.events, nil)
		}
		if kv.ModRevision != s.last() || s.last() == 1 {
			return nil, fmt.Errorf("the watcher of all keys got revision %d after %d", kv.ModRevision, s.last())
		}
		s.events[s.last()] = append(s.events[s.last()], e)
		s.versions[string(kv.Key)] = append(s.versions[string(kv.Key)], kv)
		if kv.Lease != 0 {
			s.leased[kv.Lease] = append(s.leased[kv.Lease], kv)
		}
	}
	s.keys = slices.Sorted(maps.Keys(s.versions))
	return s, nil
}

func (s *store) last() int64 { return int64(len(s.events)) - 1 }

// get returns nil if the key does not exist at the revision.
func (s *store) get(key string, revision int64) *mvccpb.KeyValue {
	versions := s.versions[key]
	n := sort.Search(len(versions), func(i int) bool { return versions[i].ModRevision > revision })
	if n == 0 || versions[n-1].Version == 0 {
		return nil
	}
	return versions[n-1]
}

// span is a key and a range end, as requests have them.
type span struct{ key, end string }

func spanOf(r interface {
	GetKey() []byte
	GetRangeEnd() []byte
}) span {
	return span{string(r.GetKey()), string(r.GetRangeEnd())}
}

func (s span) contains(key string) bool {
	if s.end == "" {
		return key == s.key
	}
	return key >= s.key && (key < s.end || s.end == "\x00")
}

// keysIn returns the keys of a span that have ever existed.
func (s *store) keysIn(in span) []string {
	from, _ := slices.BinarySearch(s.keys, in.key)
	rest := s.keys[from:]
	return rest[:sort.Search(len(rest), func(i int) bool { return !in.contains(rest[i]) })]
}

// attached returns the keys of a lease at a revision, in order.
func (s *store) attached(lease, revision int64) (keys []string) {
	for _, kv := range s.leased[lease] {
		if s.get(string(kv.Key), revision) == kv {
			keys = append(keys, string(kv.Key))
		}
	}
	slices.Sort(keys)
	return keys
}

// attachesAfter reports whether a put after a revision has the lease.
func (s *store) attachesAfter(lease, revision int64) bool {
	versions := s.leased[lease]
	return len(versions) > 0 && versions[len(versions)-1].ModRevision > revision
}
