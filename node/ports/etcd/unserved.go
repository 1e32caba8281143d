package etcd

import (
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/ports/etcd/session"
	"github.com/ringfort/ringfort/node/ports/wrongport"
)

// alternatives say what to use instead of the methods that are not served, by the beginning of their names.
var alternatives = []struct{ method, advice string }{
	{"Cluster/MemberAdd", "add a node by starting kvnode with --join, and see it with kvctl cluster nodes"},
	{"Cluster/MemberRemove", "remove a node with kvctl node remove"},
	{"Cluster/Member", "nodes announce their own addresses and become voters automatically; see kvctl cluster nodes"},
	{"Auth/User", "manage users with kvctl user"},
	{"Auth/Role", "manage roles with kvctl role"},
	{"Auth/Auth", "turn permissions on or off with kvctl access"},
	{"Maintenance/Snapshot", "back up all namespaces with kvctl backup create"},
	{"Maintenance/Hash", "compare the replicas with kvctl cluster verify"},
	{"Maintenance/MoveLeader", "move a leader with kvctl cluster move-leader"},
	{"Maintenance/Downgrade", "see the cluster version with kvctl cluster upgrade"},
}

// statusOf returns the error of a method as its client gets it.
func statusOf(method string, err error) error {
	if err == nil {
		return nil
	}
	if status.Code(err) == codes.Unimplemented {
		name := strings.TrimPrefix(method, "/etcdserverpb.")
		for _, a := range alternatives {
			if strings.HasPrefix(name, a.method) {
				return status.Errorf(codes.Unimplemented, "ringfort: %s is not served; %s", name, a.advice)
			}
		}
	}
	return session.Error(err)
}

// unknown directs Ringfort's own clients to their port.
func (s *Server) unknown(_ any, stream grpc.ServerStream) error {
	method, _ := grpc.MethodFromServerStream(stream)
	if strings.HasPrefix(method, "/kv.v1.") || strings.HasPrefix(method, "/admin.v1.") {
		return wire.StatusFromError(kverr.New(kverr.Unavailable, "%s", s.o.Signpost.Line(portName, wrongport.GRPC)))
	}
	return status.Errorf(codes.Unimplemented, "unknown method %.200s", method)
}
