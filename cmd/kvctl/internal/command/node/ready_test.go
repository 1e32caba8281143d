package node

import (
	"context"
	"strings"
	"testing"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdtest"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

// servingNode is the admin service of a node that serves with the given certificate.
type servingNode struct {
	adminv1.UnimplementedAdminServer
	certificate *adminv1.Certificate
}

func (n *servingNode) NodeStatus(context.Context, *adminv1.NodeStatusRequest) (*adminv1.NodeStatusResponse, error) {
	return &adminv1.NodeStatusResponse{ClusterId: "c", Node: &kvv1.NodeInfo{Name: "n1"}, Phase: phaseServing, Certificate: n.certificate}, nil
}

// A node whose chain lacks clientAuth still answers kvctl, but cannot connect to its peers.
func TestANodeWithAnInvalidCertificateIsNotReady(t *testing.T) {
	for problem, want := range map[string]int{"": exit.OK, "it lacks clientAuth": exit.Unavailable} {
		address := cmdtest.ServeAdmin(t, &servingNode{certificate: &adminv1.Certificate{Problem: problem}})
		code, out := kvctl.RunAgainst(t, address, "node", "ready")
		if code != want || !strings.Contains(out, problem) || strings.Contains(out, "kvctl cert renew") != (problem != "") {
			t.Errorf("with the problem %q: exit code %d, want %d: %s", problem, code, want, out)
		}
	}
}
