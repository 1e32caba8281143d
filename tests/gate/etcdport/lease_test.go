package etcdport

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

func (c caller) leases() pb.LeaseClient { return pb.NewLeaseClient(c.conn) }

// leaseWithKeys grants a lease, and attaches keys that are named after it.
func (c caller) leaseWithKeys(t *testing.T, id, ttl int64, keys int) {
	must(c.leases().LeaseGrant(t.Context(), &pb.LeaseGrantRequest{ID: id, TTL: ttl}))
	var puts []*pb.RequestOp
	for i := range keys {
		put := &pb.PutRequest{Key: fmt.Appendf(nil, "lease%d/%d", id, i), Lease: id}
		puts = append(puts, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
	}
	for batch := range slices.Chunk(puts, 128) {
		must(c.Txn(t.Context(), &pb.TxnRequest{Success: batch}))
	}
}

// leaseRenew sends renewals on one stream, closes its side, and returns the TTLs.
func (c caller) leaseRenew(t *testing.T, ids ...int64) (ttls []int64, _ error) {
	stream, err := c.leases().LeaseKeepAlive(t.Context())
	if err != nil {
		return nil, err
	}
	for _, id := range ids {
		_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: id}) // Recv has the error
	}
	_ = stream.CloseSend()
	for {
		res, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return ttls, nil
		}
		if err != nil {
			return ttls, err
		}
		if res.ID != ids[len(ttls)] {
			t.Errorf("response %d is for lease %d, want %d", len(ttls), res.ID, ids[len(ttls)])
		}
		ttls = append(ttls, res.TTL)
	}
}

func (c caller) leaseWantKeys(t *testing.T, want int64, when string) {
	t.Helper()
	if got := must(c.all(t, 0)).Count; got != want {
		t.Fatalf("%s, there are %d keys, want %d", when, got, want)
	}
}

func TestTheLeaseServiceAnswersLikeEtcd(t *testing.T) {
	withNode(t, func(t *testing.T, c caller) {
		ctx, leases := t.Context(), c.leases()
		if res := must(leases.LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: 7, Keys: true})); res.TTL != -1 || res.ID != 7 || res.Header.Revision != 1 {
			t.Errorf("the time of a lease in a namespace that was never written is %v", res)
		}
		short := must(leases.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: -5}))
		if short.ID <= 0 || short.TTL != 2 {
			t.Errorf("a grant without an ID and a TTL brought %v", short)
		}
		c.leaseWithKeys(t, -1, 9_000_000_000, 0)
		c.leaseWithKeys(t, 1, 60, 2)
		c.leaseWithKeys(t, 2, 30, 0)
		for want, req := range map[error]*pb.LeaseGrantRequest{
			rpctypes.ErrGRPCLeaseExist: {ID: 1}, rpctypes.ErrGRPCLeaseTTLTooLarge: {ID: 1, TTL: 9_000_000_001},
		} {
			if _, err := leases.LeaseGrant(ctx, req); !errors.Is(err, want) {
				t.Errorf("granting %v: %v, want %v", req, err, want)
			}
		}
		var order []int64
		for _, l := range must(leases.LeaseLeases(ctx, &pb.LeaseLeasesRequest{})).Leases {
			order = append(order, l.ID)
		}
		if want := []int64{short.ID, 2, 1, -1}; !slices.Equal(order, want) {
			t.Errorf("the leases are %v, want %v", order, want)
		}

		time.Sleep(2500 * time.Millisecond)
		res := must(leases.LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: 1, Keys: true}))
		if res.TTL != 57 || res.GrantedTTL != 60 || fmt.Sprintf("%s", res.Keys) != "[lease1/0 lease1/1]" {
			t.Errorf("the time of a lease is %v", res)
		}
		if got, want := must(c.leaseRenew(t, 1, short.ID, 0, 2, 1)), []int64{60, 0, 0, 30, 60}; !slices.Equal(got, want) {
			t.Errorf("the renewals brought %v, want %v", got, want)
		}
		if revoked := must(leases.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: 1})); revoked.Header.Revision != res.Header.Revision+1 {
			t.Errorf("the revocation has revision %d, after %d", revoked.Header.Revision, res.Header.Revision)
		}
		c.leaseWantKeys(t, 0, "after the revocation")
		if _, err := leases.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: 1}); !errors.Is(err, rpctypes.ErrGRPCLeaseNotFound) {
			t.Errorf("revoking twice: %v", err)
		}
	})
}

func TestALeaseExpiresOneTTLAfterItsLastRenewalWithAllItsKeys(t *testing.T) {
	withNode(t, func(t *testing.T, c caller) {
		const keys = 2500 // three steps
		c.leaseWithKeys(t, 1, 3, keys)
		for range 3 {
			must(c.leaseRenew(t, 1))
			time.Sleep(2900 * time.Millisecond)
		}
		before := must(c.all(t, 0))
		time.Sleep(time.Second)
		after := must(c.all(t, 0))
		if before.Count != keys || after.Count != 0 || after.Header.Revision != before.Header.Revision+1 {
			t.Errorf("%d keys at revision %d became %d at %d", before.Count, before.Header.Revision, after.Count, after.Header.Revision)
		}
	})
}
