package lease

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

// reader is a client that follows the protocol, but handles its notices arbitrarily late.
type reader struct {
	*stream
	until  map[uint64]time.Duration // by lease
	ended  map[uint64]bool
	cached map[string]cachedKey
}

type cachedKey struct {
	lease   uint64
	version int
}

// openRead is a read between Claim and Settle.
type openRead struct {
	Claim
	reader  *reader
	key     string
	version int
	sent    time.Duration
}

func (r *reader) handleNotices() {
	for _, n := range r.notices {
		delete(r.cached, string(n.RevokedKey))
		r.ended[n.Id] = r.ended[n.Id] || n.Ended
	}
	r.acknowledge()
}

// Clients here trust a lease for all of Hold, so the test allows no margin.
func TestCL4_RandomHistoriesServeNothingStaleAndLeakNothing(t *testing.T) {
	keys := rapid.SampledFrom([]string{"a/1", "a/2", "a/3", "b/1"})
	rapid.Check(t, func(t *rapid.T) {
		s := established(t)
		s.registry = NewRegistry(int64(holderShare * 3 * (callbackBytes + len("a/1"))))
		var readers []*reader
		for range 2 {
			readers = append(readers, &reader{s.connect(), map[uint64]time.Duration{}, map[uint64]bool{}, map[string]cachedKey{}})
		}
		anyReader := func(t *rapid.T) *reader { return readers[rapid.IntRange(0, len(readers)-1).Draw(t, "reader")] }
		versions := make(map[string]int)
		var reads []openRead
		var log []func() // applies the entries in flight
		resume := func() {}
		claim := func(t *rapid.T) {
			r, key := anyReader(t), keys.Draw(t, "key")
			reads = append(reads, openRead{r.claim(key), r, key, versions[key], s.now})
		}
		settle := func(*rapid.T) {
			for _, read := range reads {
				if result, _, id := read.Settle(&replica.Value{}); result == granted {
					r := read.reader
					r.id, r.cached[read.key], r.until[id] = id, cachedKey{id, read.version}, max(r.until[id], read.sent+Hold)
				}
			}
			reads = nil
		}
		apply := func(*rapid.T) {
			if len(log) > 0 {
				log[0]()
				log = log[1:]
			}
		}
		propose := func(t *rapid.T) {
			key := keys.Draw(t, "key")
			if blocked, ticket := s.Admit([]state.Op{put(key)}); blocked == nil {
				log = append(log, func() { versions[key]++; s.Applied(ticket, s.stored) })
			}
		}
		t.Repeat(map[string]func(*rapid.T){
			"claim": claim, "settle": settle, "propose": propose, "apply": apply,
			"read":    func(t *rapid.T) { claim(t); settle(t) },
			"write":   func(t *rapid.T) { propose(t); apply(t) },
			"notices": func(t *rapid.T) { anyReader(t).handleNotices() },
			"renew": func(t *rapid.T) {
				if r := anyReader(t); r.renew() {
					r.until[r.id] = s.now + Hold
				}
			},
			"wait": func(t *rapid.T) {
				s.now += time.Duration(rapid.IntRange(0, 6).Draw(t, "sixths")) * Hold / 6
				s.Tick()
			},
			"prefixes": func(*rapid.T) { log = append(log, s.proposePrefixes()) },
			"rare": func(t *rapid.T) {
				resume()
				resume = func() {}
				switch rapid.IntRange(0, 3).Draw(t, "event") {
				case 1:
					resume = s.Suspend()
				case 2:
					for s.Close(); len(log) > 0; {
						apply(t)
					}
					s.elect()
				}
			},
			"": func(t *rapid.T) {
				for _, r := range readers {
					for key, c := range r.cached {
						if !r.ended[c.lease] && s.now < r.until[c.lease] && c.version != versions[key] {
							t.Fatalf("version %d of %s is leased, but the shard has version %d", c.version, key, versions[key])
						}
					}
				}
				checkAccounting(t, s)
			},
		})
		settle(t)
		s.now += Hold
		s.Tick()
		s.now += reserveFor
		s.Tick()
		if bytes := s.registry.Stats().Bytes; bytes != 0 || len(s.keys)+len(s.quiet)+len(s.leases) > 0 {
			t.Fatalf("%d bytes, %d keys and %d leases are left", bytes, len(s.keys), len(s.leases))
		}
		for _, r := range readers {
			if r.bytes.Load() != 0 || len(r.leases) > 0 {
				t.Fatalf("a holder keeps %d bytes and %d leases", r.bytes.Load(), len(r.leases))
			}
		}
	})
}

// checkAccounting checks that every callback is charged once and is found from its key and its lease.
func checkAccounting(t *rapid.T, s *shard) {
	var total int64
	callbacks := 0
	for h, l := range s.leases {
		var own int64
		for k, c := range l.callbacks {
			if s.keys[k.name] != k || k.callbacks[c.index] != c {
				t.Fatalf("a callback on %s is not found from its key", k.name)
			}
			own += int64(callbackBytes + len(k.name))
			callbacks++
		}
		if own != h.bytes.Load() || own > s.registry.maxBytes/holderShare {
			t.Fatalf("a holder has callbacks of %d bytes and is charged %d", own, h.bytes.Load())
		}
		total += own
	}
	for _, k := range s.keys {
		callbacks -= len(k.callbacks)
	}
	if charged := s.registry.Stats().Bytes; total != charged || callbacks != 0 {
		t.Fatalf("callbacks of %d bytes are charged %d, and %d have no lease", total, charged, -callbacks)
	}
}
