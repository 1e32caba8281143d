package cli

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/kverr"
)

// silentNode takes a call and never answers, as a paused one does.
type silentNode struct{ adminv1.AdminClient }

func (silentNode) ReadCut(ctx context.Context, _ *adminv1.ReadCutRequest, _ ...grpc.CallOption) (*adminv1.ReadCutResponse, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestABackupGivesUpASilentNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		c := &cutCluster{conns: map[string]cutConn{"n1.test:7401": {admin: silentNode{}}}}
		_, err := c.Read(ctx, nil, &adminv1.CutShard{Address: "n1.test:7401"}, nil)
		if ctx.Err() != nil || !errors.Is(err, kverr.Unavailable) || !strings.Contains(err.Error(), "n1.test:7401") {
			t.Errorf("%v; an hour is over: %v", err, ctx.Err() != nil)
		}
	})
}
