package lease

import (
	"cmp"
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/namespaces/leasetimers"
	"github.com/ringfort/ringfort/node/ports/etcd/session"
)

// Server implements pb.LeaseServer.
type Server struct {
	pb.UnsafeLeaseServer
	Timers *leasetimers.Client
}

// LeaseGrant implements pb.LeaseServer.
func (Server) LeaseGrant(ctx context.Context, req *pb.LeaseGrantRequest) (*pb.LeaseGrantResponse, error) {
	s := session.From(ctx)
	if err := s.AuthorizeAnyKey(ctx); err != nil {
		return nil, err
	}
	if req.TTL > leasetimers.MaxTTL {
		return nil, rpctypes.ErrGRPCLeaseTTLTooLarge
	}
	for {
		grant := &mvcc.Grant{ID: cmp.Or(req.ID, 1+rand.Int64N(math.MaxInt64)), TTL: max(req.TTL, leasetimers.MinTTL)}
		res, err := s.Do(ctx, grant)
		if err == nil {
			return &pb.LeaseGrantResponse{Header: s.Header(res.Revision), ID: grant.ID, TTL: grant.TTL}, nil
		}
		if req.ID != 0 || !errors.Is(err, mvcc.ErrLeaseExists) {
			return nil, err
		}
	}
}

// LeaseRevoke implements pb.LeaseServer.
func (Server) LeaseRevoke(ctx context.Context, req *pb.LeaseRevokeRequest) (*pb.LeaseRevokeResponse, error) {
	s := session.From(ctx)
	if err := authorize(ctx, s, access.Write, req.ID); err != nil {
		return nil, err
	}
	res, err := s.Revoke(ctx, req.ID)
	if err != nil {
		return nil, err
	}
	return &pb.LeaseRevokeResponse{Header: s.Header(res.Revision)}, nil
}

// unknownTTL is how etcd reports a lease that does not exist.
const unknownTTL = -1

// LeaseTimeToLive implements pb.LeaseServer.
func (l Server) LeaseTimeToLive(ctx context.Context, req *pb.LeaseTimeToLiveRequest) (*pb.LeaseTimeToLiveResponse, error) {
	s := session.From(ctx)
	if err := s.AuthorizeAnyKey(ctx); err != nil {
		return nil, err
	}
	times, err := l.Timers.Check(ctx, s.Namespace, []int64{req.ID}, false)
	if err != nil {
		return nil, err
	}
	found := times.Leases[0].Found
	out := &pb.LeaseTimeToLiveResponse{Header: s.Header(times.Revision), ID: req.ID}
	if found && req.Keys {
		if found, err = addKeys(ctx, s, out); err != nil {
			return nil, err
		}
	}
	if !found {
		return &pb.LeaseTimeToLiveResponse{Header: out.Header, ID: req.ID, TTL: unknownTTL}, nil
	}
	out.GrantedTTL = times.Leases[0].GrantedSeconds
	out.TTL = times.Leases[0].RemainingUs / time.Second.Microseconds()
	return out, nil
}

// addKeys reports false if the lease has gone meanwhile. It authorizes the very keys that it returns.
func addKeys(ctx context.Context, s *session.Session, out *pb.LeaseTimeToLiveResponse) (found bool, _ error) {
	for next := (&mvcc.GetLease{ID: out.ID, Keys: true}); ; {
		page, err := s.Do(ctx, next)
		if err != nil {
			return false, err
		}
		out.Header.Revision = page.Revision
		for i := range page.KVs {
			if err := s.Authorize(ctx, access.Read, mvcc.Span{Key: page.KVs[i].Key}); err != nil {
				return false, err
			}
			out.Keys = append(out.Keys, page.KVs[i].Key)
		}
		if !page.More {
			return len(page.Leases) > 0, nil
		}
		next.From = page.Next
	}
}

// LeaseLeases implements pb.LeaseServer. As in etcd, the lease that is due next comes first.
func (l Server) LeaseLeases(ctx context.Context, _ *pb.LeaseLeasesRequest) (*pb.LeaseLeasesResponse, error) {
	s := session.From(ctx)
	ids, revision, err := list(ctx, s)
	if err != nil {
		return nil, err
	}
	type timed struct{ id, dueMicros int64 }
	var leases []timed
	began := time.Now()
	for batch := range slices.Chunk(ids, leasetimers.MaxIDs) {
		times, err := l.Timers.Check(ctx, s.Namespace, batch, false)
		if err != nil {
			return nil, err
		}
		revision = times.Revision
		passed := time.Since(began).Microseconds()
		for i, t := range times.Leases {
			if t.Found {
				leases = append(leases, timed{batch[i], passed + t.RemainingUs})
			}
		}
	}
	slices.SortStableFunc(leases, func(a, b timed) int { return cmp.Compare(a.dueMicros, b.dueMicros) })
	out := &pb.LeaseLeasesResponse{Header: s.Header(revision)}
	for _, t := range leases {
		out.Leases = append(out.Leases, &pb.LeaseStatus{ID: t.id})
	}
	return out, nil
}

// list returns the IDs of all leases, if the caller may read all their keys.
func list(ctx context.Context, s *session.Session) (ids []int64, revision int64, _ error) {
	if err := s.AuthorizeAnyKey(ctx); err != nil {
		return nil, 0, err
	}
	for next := (&mvcc.ListLeases{}); ; {
		page, err := s.Do(ctx, next)
		for i := 0; err == nil && i < len(page.Leases); i++ {
			ids = append(ids, page.Leases[i].ID)
			err = s.AuthorizeLease(ctx, access.Read, page.Leases[i].ID)
		}
		if err != nil || !page.More {
			return ids, page.Revision, err
		}
		next.From = page.Next
	}
}

func authorize(ctx context.Context, s *session.Session, right access.Right, id int64) error {
	if err := s.AuthorizeAnyKey(ctx); err != nil {
		return err
	}
	return s.AuthorizeLease(ctx, right, id)
}
