package etcdport

import (
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/nodetest"
)

func TestANodeThatIsCutOffOrStopsSendsItsClientsAway(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 3, Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		first, second := newCaller(t, c, 0), newCaller(t, c, 1)
		first.put(t, "k", "v")
		must(pb.NewClusterClient(second.conn).MemberList(t.Context(), &pb.MemberListRequest{Linearizable: true}))
		needsLeader := withMetadata(t, rpctypes.MetadataRequireLeaderKey, rpctypes.MetadataHasLeader)
		strict, patient := createdWatch(needsLeader, first), createdWatch(t.Context(), first)

		nodetest.EachLink(c.Servers[:1], c.Servers[1:], c.Network.CutBoth)
		expectStatus(t, "a stream that requires a leader", errorOfCall(strict.Recv()), rpctypes.ErrGRPCNoLeader)
		serializable := &pb.RangeRequest{Key: []byte("k"), Serializable: true}
		expectStatus(t, "a call that requires a leader", errorOfCall(first.Range(needsLeader, serializable)), rpctypes.ErrGRPCNoLeader)
		if res := must(pb.NewMaintenanceClient(first.conn).Status(t.Context(), &pb.StatusRequest{})); res.Leader != 0 || len(res.Errors) != 1 {
			t.Errorf("the status without a leader is %v", res)
		}
		newWeb(t, c).expect(503, `{"health":"false","reason":"RAFT NO LEADER"}`, "GET /health", "")
		newWeb(t, c).expect(200, `{"health":"true"`, "GET /health?serializable=true", "")

		if err := c.Servers[0].Stop(); err != nil {
			t.Fatal(err)
		}
		expectStatus(t, "a stream of a node that stops", errorOfCall(patient.Recv()), rpctypes.ErrGRPCStopped)

		time.Sleep(30 * time.Second)
		members := must(pb.NewClusterClient(second.conn).MemberList(t.Context(), &pb.MemberListRequest{})).Members
		leader := must(pb.NewMaintenanceClient(second.conn).Status(t.Context(), &pb.StatusRequest{})).Leader
		unreachable := func(m *pb.Member) bool { return !slices.Equal(m.ClientURLs, []string{"http://" + addressOf(m.Name)}) }
		if len(members) != 3 || slices.ContainsFunc(members, unreachable) || !slices.ContainsFunc(members, func(m *pb.Member) bool { return m.ID == leader }) {
			t.Errorf("the members are %v, and the leader is %d", members, leader)
		}
	})
}

func TestAFullNamespaceHasAnAlarmUntilItHasSpace(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		kv, w := newCaller(t, c, 0), newWeb(t, c)
		kv.put(t, "k", strings.Repeat("v", 1000))
		limit := func(bytes int64) {
			must(adminv1.NewNamespacesClient(grpcPortOf(t, c)).LimitNamespace(t.Context(), &adminv1.LimitNamespaceRequest{Name: "default", Limits: &adminv1.NamespaceLimits{MaxBytes: &bytes}}))
		}
		alarms := func() []*pb.AlarmMember {
			return must(pb.NewMaintenanceClient(kv.conn).Alarm(t.Context(), &pb.AlarmRequest{})).Alarms
		}
		limit(100)
		if got := alarms(); len(got) != 1 || got[0].Alarm != pb.AlarmType_NOSPACE {
			t.Errorf("a full namespace has the alarms %v", got)
		}
		w.expect(503, `{"health":"false","reason":"ALARM NOSPACE"}`, "GET /health", "")
		w.expect(200, `{"health":"true"`, "GET /health?exclude=NOSPACE", "")
		limit(1 << 20)
		if got := alarms(); len(got) != 0 {
			t.Errorf("a namespace with space has the alarms %v", got)
		}
		limit(0)
		if got := kv.status(t); got.DbSizeQuota <= got.DbSize {
			t.Errorf("a namespace without a quota seems full: %v", got)
		}
	})
}

func TestAClientOnTheOtherGRPCPortLearnsItsOwn(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 1}, func(t *testing.T, c *nodetest.Cluster) {
		for want, err := range map[string]error{
			"this is the gRPC port; for etcd, use port 2379": errorOfCall(pb.NewKVClient(grpcPortOf(t, c)).Range(t.Context(), keyK)),
			"this is the etcd port; for gRPC, use port ":     errorOfCall(adminv1.NewAdminClient(newCaller(t, c, 0).conn).NodeStatus(t.Context(), &adminv1.NodeStatusRequest{})),
		} {
			if !strings.HasPrefix(status.Convert(err).Message(), want) {
				t.Errorf("got %v, want %s", err, want)
			}
		}
	})
}

func TestATransactionWithCountlessItemsIsNotDecoded(t *testing.T) {
	withNode(t, func(t *testing.T, c caller) {
		nest := func(ops []*pb.RequestOp, n int) []*pb.RequestOp {
			return slices.Repeat([]*pb.RequestOp{{Request: &pb.RequestOp_RequestTxn{RequestTxn: &pb.TxnRequest{Success: ops}}}}, n)
		}
		_, err := c.Txn(t.Context(), &pb.TxnRequest{Success: nest(nest(nest(nil, 40), 40), 40)}) // each level is within etcd's limit
		expectStatus(t, "65,640 operations", err, rpctypes.ErrGRPCTooManyOps)
	})
}

func grpcPortOf(t *testing.T, c *nodetest.Cluster) *grpc.ClientConn {
	conn := c.Conn(0)
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}
