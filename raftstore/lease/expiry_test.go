package lease

import (
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

func (s *shard) valueFor(ttl time.Duration) *replica.Value {
	return &replica.Value{Found: true, Expires: uint64((s.now + ttl).Microseconds())}
}

func TestCL9_AKeyIsLeasedUntilShortlyBeforeItExpires(t *testing.T) {
	s := established(t)
	c, value := s.connect(), s.valueFor(10*Hold+wire.LeaseExpiryMargin)
	c.settle(c.claim("a/k"), value, granted)
	c.read("a/p", granted)
	c.keepFor(9 * Hold)
	if len(c.notices) > 0 {
		t.Fatalf("revoked too early: %v", c.notices)
	}
	c.keepFor(Hold)
	if len(c.notices) != 1 || string(c.notices[0].RevokedKey) != "a/k" || !c.notices[0].Expiring {
		t.Fatalf("the notices are %v", c.notices)
	}
	c.acknowledge()
	c.keepFor(Hold)
	c.settle(c.claim("a/k"), value, hasTTL)
	wantBytes(t, s.registry, 1, "a/p")
}

func TestCL9_AWriteReplacesTheExpirationTime(t *testing.T) {
	s := established(t)
	c := s.connect()
	c.settle(c.claim("a/k"), s.valueFor(time.Hour), granted)
	s.wantBlocked("a/k", true)
	if c.notices[0].Expiring {
		t.Error("a write was reported as an expiration")
	}
	c.acknowledge()
	s.wantBlocked("a/k", false)
	if len(s.expiring) > 0 {
		t.Error("the old expiration time is still queued")
	}
}

// The holder receives its renewals, but may miss all revocations.
func TestCL9_NoLeaseOutlastsAKey(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := established(t)
		c, expires := s.connect(), make(map[string]time.Duration)
		for i := range 40 {
			s.now += time.Duration(rapid.IntRange(0, 11).Draw(t, "pause")) * 100 * time.Millisecond
			switch rapid.IntRange(0, 5).Draw(t, "step") {
			case 0:
				s.Tick()
			case 1:
				c.acknowledge()
			case 2, 3:
				c.renew()
			default:
				name, ttl := fmt.Sprint("a/", i), time.Duration(rapid.IntRange(10, 40).Draw(t, "ttl"))*100*time.Millisecond
				if result, _, id := c.claim(name).Settle(s.valueFor(ttl)); result == granted {
					c.id, expires[name] = id, s.now+ttl
				}
			}
			for _, l := range s.leases {
				for k := range l.callbacks {
					if l.expires > expires[k.name] {
						t.Fatalf("%s is leased for %v after its expiration", k.name, l.expires-expires[k.name])
					}
				}
			}
		}
	})
}
