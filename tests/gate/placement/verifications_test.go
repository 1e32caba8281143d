package placement

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/nodetest"
)

func TestVR1_APassDoesNotClearADifferenceThatWasFoundMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Nodes: 1, Shards: 1})
		differsAfter := func(v *adminv1.Verification) bool {
			status, err := nodetest.AskController(t, c, func(ctx context.Context, admin adminv1.AdminClient) (*adminv1.ClusterStatusResponse, error) {
				if _, err := admin.RecordVerification(ctx, &adminv1.RecordVerificationRequest{Verifications: []*adminv1.Verification{v}}); err != nil {
					return nil, err
				}
				return admin.ClusterStatus(ctx, &adminv1.ClusterStatusRequest{})
			})
			if err != nil {
				t.Fatal(err)
			}
			return slices.ContainsFunc(status.GetShards(), func(s *adminv1.ShardSummary) bool { return s.GetDivergence() != nil })
		}
		if !differsAfter(&adminv1.Verification{Shard: 2, Different: true}) {
			t.Fatal("the difference was not recorded")
		}
		if !differsAfter(&adminv1.Verification{Shard: 2, BeganUnixUs: uint64(time.Now().Add(-time.Hour).UnixMicro())}) {
			t.Error("a pass that began before the difference was found has cleared it")
		}
		if differsAfter(&adminv1.Verification{Shard: 2, BeganUnixUs: uint64(time.Now().UnixMicro())}) {
			t.Error("a later pass has not cleared the difference")
		}
	})
}
