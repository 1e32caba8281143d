package leasetimers

import (
	"context"
	"errors"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/shardmap"
)

// MaxIDs bounds the leases of one check.
const MaxIDs = 4096

var errUndecided = kverr.New(kverr.Unavailable, "the namespace is loading or revoking leases; try again")

// Service implements peerv1.EtcdLeasesServer.
type Service struct {
	peerv1.UnsafeEtcdLeasesServer
	*Timers
}

// CheckLeases answers for a shard that this node leads. The response is empty if the namespace refuses its
// clients, which a request to it then explains.
func (ts *Timers) CheckLeases(ctx context.Context, req *peerv1.CheckLeasesRequest) (*peerv1.CheckLeasesResponse, error) {
	if database.CheckNamespace(req.Namespace) != nil || len(req.Ids) > MaxIDs {
		return nil, kverr.New(kverr.Invalid, "a check of leases needs the name of a namespace, and at most %d IDs", MaxIDs)
	}
	s, t := ts.find(database.NamespaceKey(req.Namespace))
	if s == nil {
		return nil, errDeposed
	}
	err := s.confirm(ctx, t) // LT1
	if _, refused := errors.AsType[mvcc.Refusal](err); refused {
		return new(peerv1.CheckLeasesResponse), nil
	}
	if err != nil {
		return nil, err
	}
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if !s.holds(t) {
		return nil, errDeposed
	}
	return ts.answer(t, req)
}

func (ts *Timers) find(key []byte) (*shard, *table) {
	g, here := ts.o.ForSlot(shardmap.SlotOf(key))
	if !here {
		return nil, nil
	}
	ts.mu.Lock()
	defer ts.mu.Unlock()
	s := ts.shardOf(g)
	if s == nil {
		return nil, nil
	}
	return s, s.tableOf(key)
}

// answer renews what it can even if it fails. It calls a lease gone only when its keys are.
func (ts *Timers) answer(t *table, req *peerv1.CheckLeasesRequest) (*peerv1.CheckLeasesResponse, error) {
	now := ts.now()
	res := &peerv1.CheckLeasesResponse{Revision: t.state.Revision, Term: t.term, Leases: make([]*peerv1.EtcdLeaseTime, len(req.Ids))}
	undecided := false
	for i, id := range req.Ids {
		l := t.timers[id]
		switch {
		case l == nil:
			undecided = undecided || !t.complete() || t.state.Deleting
			res.Leases[i] = new(peerv1.EtcdLeaseTime)
			continue
		case req.Renew && l.isDoomed(): // LT1
			undecided = true
		case req.Renew:
			t.renew(l, now)
		}
		remaining := min(max(l.due-now, 0), l.ttl())
		res.Leases[i] = &peerv1.EtcdLeaseTime{Found: true, GrantedSeconds: l.TTL, RemainingUs: remaining.Microseconds()}
	}
	if !undecided {
		return res, nil
	}
	if !t.complete() {
		ts.wakeUp()
	}
	return nil, errUndecided
}
