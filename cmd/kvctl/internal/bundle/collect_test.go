package bundle

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"

	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

func TestANodeThatGivesNoStatusIsStillProfiled(t *testing.T) {
	status := &adminv1.ClusterStatusResponse{Nodes: []*adminv1.NodeSummary{{Node: &kvv1.NodeInfo{Id: "id1", Name: "n1", Address: "stuck"}}}}
	call := func(_ context.Context, address string, _ func(context.Context, grpc.ClientConnInterface) error) (bool, error) {
		if address == "stuck" {
			return false, errors.New("no response")
		}
		return true, nil
	}
	var out bytes.Buffer
	missing, err := Write(t.Context(), &out, status, Options{Call: call, Endpoints: []string{"relay"}})
	if err != nil || len(missing) != 1 || !strings.HasSuffix(missing[0].File, "/status.json") || !strings.Contains(out.String(), "goroutine.pprof") {
		t.Errorf("missing: %v; error: %v", missing, err)
	}
}
