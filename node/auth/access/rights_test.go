package access

import (
	"testing"

	"google.golang.org/grpc"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
)

// Every method of every service has a right.
func TestA1_EveryMethodHasARight(t *testing.T) {
	there := make(map[string]bool)
	for _, service := range []grpc.ServiceDesc{kvv1.KV_ServiceDesc, kvv1.Keyspace_ServiceDesc, kvv1.Ranges_ServiceDesc, kvv1.Checks_ServiceDesc, kvv1.Snapshots_ServiceDesc, kvv1.Watches_ServiceDesc, adminv1.Admin_ServiceDesc, adminv1.Maintenance_ServiceDesc, adminv1.SetAside_ServiceDesc, adminv1.Resharding_ServiceDesc, adminv1.Clients_ServiceDesc, peerv1.Peer_ServiceDesc, peerv1.Snapshots_ServiceDesc, peerv1.Headroom_ServiceDesc, peerv1.History_ServiceDesc, healthv1.Health_ServiceDesc} {
		for _, m := range service.Methods {
			there["/"+service.ServiceName+"/"+m.MethodName] = true
		}
		for _, s := range service.Streams {
			there["/"+service.ServiceName+"/"+s.StreamName] = true
		}
	}
	for method := range there {
		if OfMethod(method) == None {
			t.Errorf("%s has no right yet, so everybody is refused: say in ofMethod what it needs", method)
		}
	}
	if got := OfMethod("/other.Service/Call"); got != None {
		t.Errorf("a method of nobody needs %s", got)
	}
}
