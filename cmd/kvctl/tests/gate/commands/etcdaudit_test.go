package commands

import (
	"testing"
	"testing/synctest"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/node/nodetest"
)

func TestOnlyTheRangeDeletesOfAnEtcdTransactionAreAudited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := dataKind{db: database.Namespaces}.start(t, nodetest.Options{})
		s.kvctl("role", "set", owner, "--databases", "etcd", "--read-all", "--write-all")
		remove := func(key, end string) *pb.RequestOp {
			return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: &pb.DeleteRangeRequest{Key: []byte(key), RangeEnd: []byte(end)}}}
		}
		nested := &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: &pb.TxnRequest{Success: []*pb.RequestOp{remove("\x00", "\x00")}}}}
		s.cluster.Audit.Take()
		s.must(openEtcdKey(s, owner).(etcdKey).keys.Txn(t.Context(), &pb.TxnRequest{Success: []*pb.RequestOp{remove("single", ""), nested}}))
		lines := s.cluster.Audit.Take()
		if len(lines) != 1 || lines[0].User != owner || lines[0].Namespace != promisedNamespace || !lines[0].AllKeys {
			t.Errorf("want one line about all keys of the namespace: %+v", lines)
		}
	})
}
