package revisions

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// lease is what clients were promised about one.
type lease struct {
	promised time.Duration // by the acknowledged grant and renewals
	revoked  time.Duration // the first call of a revocation that was not refused
}

func leasesOf(h *History) map[int64]*lease {
	leases := make(map[int64]*lease)
	for _, op := range h.Ops {
		r, ok := op.Request.(interface{ GetID() int64 })
		if !ok {
			continue
		}
		l := leases[r.GetID()]
		if l == nil {
			l = &lease{revoked: math.MaxInt64}
			leases[r.GetID()] = l
		}
		if _, revokes := r.(*pb.LeaseRevokeRequest); revokes && !op.Refused() {
			l.revoked = min(l.revoked, op.Call)
		}
		if res, ok := op.Response.(interface{ GetTTL() int64 }); ok && res.GetTTL() > 0 {
			ttl := float64(res.GetTTL()) * float64(time.Second) / (1 + h.RateError)
			l.promised = max(l.promised, op.Call+time.Duration(ttl))
		}
	}
	return leases
}

// safeUntil returns how long a lease must last.
func (l *lease) safeUntil() time.Duration {
	if l == nil {
		return 0
	}
	return min(l.promised, l.revoked)
}

func (c *checker) checkRenewal(op *Op, id int64) error {
	if op.Response.(*pb.LeaseKeepAliveResponse).TTL > 0 {
		c.counts[Renewals]++
		return nil
	}
	if until := c.leases[id].safeUntil(); op.Return < until {
		return fmt.Errorf("a lease that was promised until %v is not renewed", until)
	}
	return c.checkRevoked(id, op.Revision())
}

// mayMissLease reports whether one of the leases of a request may have ended.
func (c *checker) mayMissLease(op *Op) bool {
	ended := func(id int64) bool { return id != 0 && op.Return >= c.leases[id].safeUntil() }
	if r, revokes := op.Request.(*pb.LeaseRevokeRequest); revokes {
		return ended(r.ID)
	}
	return slices.ContainsFunc(putsOf(op.Request), func(put *pb.PutRequest) bool { return ended(put.Lease) })
}

func (c *checker) checkRevoked(id, revision int64) error {
	if len(c.attached(id, revision)) > 0 || c.attachesAfter(id, revision) {
		return errors.New("a lease that is gone has keys")
	}
	return nil
}

var errNoLease = errors.New("the revision deletes no key of a lease")

// checkLeaseEnd says why a revision cannot be the expiration or the revocation of a lease.
func (c *checker) checkLeaseEnd(revision int64) error {
	events := c.events[revision]
	id := c.get(string(events[0].Kv.Key), revision-1).GetLease()
	if id == 0 || events[0].Type != mvccpb.DELETE {
		return errNoLease
	}
	deletes := func(key string, e *mvccpb.Event) bool { return sameEvent(deletion(key, revision), e) }
	if keys := c.attached(id, revision-1); !slices.EqualFunc(keys, events, deletes) {
		return fmt.Errorf("lease %d has the keys %s", id, brief(keys))
	}
	if c.attachesAfter(id, revision) {
		return fmt.Errorf("lease %d gets keys later", id)
	}
	if until := c.leases[id].safeUntil(); c.known.before(until) >= revision {
		return fmt.Errorf("lease %d was promised until %v", id, until)
	}
	return nil
}
