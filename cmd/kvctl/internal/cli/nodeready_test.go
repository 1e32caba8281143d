package cli

import (
	"bytes"
	"context"
	"net"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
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
	for problem, want := range map[string]int{"": exitOK, "it lacks clientAuth": exitUnavailable} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		server := grpc.NewServer()
		adminv1.RegisterAdminServer(server, &servingNode{certificate: &adminv1.Certificate{Problem: problem}})
		var serving sync.WaitGroup
		serving.Go(func() { _ = server.Serve(l) })
		var out bytes.Buffer
		env := map[string]string{"HOME": t.TempDir()}
		code := Run(t.Context(), System{
			Args:   []string{"node", "ready", "--endpoints", l.Addr().String(), "--timeout", ample},
			Stdout: &out, Stderr: &out, Getenv: func(name string) string { return env[name] },
		})
		server.Stop()
		serving.Wait()
		if code != want || !strings.Contains(out.String(), problem) || strings.Contains(out.String(), "kvctl cert renew") != (problem != "") {
			t.Errorf("with the problem %q: exit code %d, want %d: %s", problem, code, want, &out)
		}
	}
}
