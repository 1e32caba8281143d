package bundle

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
)

func TestANodeThatGivesNoStatusIsStillProfiled(t *testing.T) {
	status := &adminv1.ClusterStatusResponse{Nodes: []*adminv1.NodeSummary{{Node: &kvv1.NodeInfo{Id: "id1", Name: "n1", Address: "stuck"}}}}
	route := func(address string) admin.Route {
		return func(context.Context, admin.Action) error {
			if address == "stuck" {
				return errors.New("no response")
			}
			return nil
		}
	}
	var out bytes.Buffer
	missing, err := Write(t.Context(), &out, status, Options{Route: route, Endpoints: []string{"relay"}})
	if err != nil || len(missing) != 1 || !strings.HasSuffix(missing[0].File, "/status.json") || !strings.Contains(out.String(), "goroutine.pprof") {
		t.Errorf("missing: %v; error: %v", missing, err)
	}
}
