package migrate

import (
	"context"
	"fmt"
	"math"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/controller"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/shardmap"
)

// firstWithDatabases is the cluster version that gave database.Marker its meaning. Earlier ones store
// every key as it is, so a key with the marker would vanish from database 0 (DB4).
const firstWithDatabases = 4

// anySize admits responses with the largest values.
var anySize = grpc.MaxCallRecvMsgSize(math.MaxInt32)

// escapeMarkedKeys gives each key with the marker its stored form in database 0. It fails while a shard
// has no leader, because a replica that has just started may not have applied its last writes.
func (m *Migrator) escapeMarkedKeys(ctx context.Context, system catalog.Catalog, current *shardmap.Map, statuses []peers.Status) error {
	calls := metadata.AppendToOutgoingContext(auth.AsMigration(ctx), database.Header, database.All.String())
	for _, record := range current.Records() {
		if record.Shard == shardmap.SystemShard {
			continue
		}
		if allQuarantined(record, statuses) {
			m.Logger.Warn("a shard without a usable replica was not searched for keys that begin with "+database.Marker, "shard", record.Shard)
			continue
		}
		request := leadersearch.Request{Shard: func() shardmap.Record { return record }, Resend: true}
		err := m.Leaders.Call(calls, request, func(ctx context.Context, leader shardmap.NodeID) error {
			e := escaper{pool: m.Pool, leader: leader, cluster: current.ClusterID(), system: system}
			return e.escapeShard(ctx, record)
		})
		if err != nil {
			return fmt.Errorf("search shard %d for keys that begin with %s (start its nodes, or repair it if they are lost): %w",
				record.Shard, database.Marker, err)
		}
	}
	return nil
}

func allQuarantined(record shardmap.Record, statuses []peers.Status) bool {
	var quarantined []shardmap.NodeID
	for _, status := range statuses {
		for _, r := range status.GetReplicas() {
			if shardmap.ShardID(r.GetShard()) == record.Shard && r.GetState() == controller.StateQuarantined {
				quarantined = append(quarantined, shardmap.NodeID(r.GetNodeId()))
			}
		}
	}
	return !slices.ContainsFunc(record.Replicas, func(r shardmap.Replica) bool { return !slices.Contains(quarantined, r.Node) })
}

// escaper works on the leader of one shard. It cannot use package client, which refuses a cluster that
// needs the migration.
type escaper struct {
	pool    *peers.Pool
	leader  shardmap.NodeID
	cluster string
	system  catalog.Catalog
}

func (e escaper) escapeShard(ctx context.Context, record shardmap.Record) error {
	conn, release, err := e.pool.Fresh(ctx, e.leader)
	if err != nil {
		return err
	}
	defer release()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	pages, err := kvv1.NewKVClient(conn).Scan(ctx, &kvv1.ScanRequest{
		Shard: uint64(record.Shard), ArcEpoch: record.ArcEpoch, Slots: wire.RecordToProto(record).GetArc(),
		From: []byte(database.Marker), To: []byte(database.PrefixEnd(database.Marker)),
	}, anySize)
	if err != nil {
		return wire.ErrorFromStatus(err, wire.Unsent)
	}
	for {
		page, err := pages.Recv()
		if err != nil {
			return wire.ErrorFromStatus(err, wire.Unsent)
		}
		if page.GetError() != nil {
			return wire.ErrorFromProto(page.GetError())
		}
		if err := e.escapePage(ctx, page.GetItems()); err != nil || page.GetDone() {
			return err
		}
	}
}

func (e escaper) escapePage(ctx context.Context, items []*kvv1.ScanItem) error {
	items = slices.DeleteFunc(items, isEscaped)
	if len(items) == 0 {
		return nil
	}
	// Another leader may have completed the migration, so that these are new keys of other databases.
	current, err := e.system.Map(ctx)
	if err != nil {
		return err
	}
	if current.Level() >= firstWithDatabases {
		return kverr.New(kverr.Conflict, "another node has completed the migration")
	}
	for _, item := range items {
		if err := e.escape(ctx, item); err != nil {
			return fmt.Errorf("move key %q: %w", item.GetKey(), err)
		}
	}
	return nil
}

// isEscaped reports whether a key has the form that escape gives it. An interrupted attempt leaves such keys.
func isEscaped(item *kvv1.ScanItem) bool {
	db, _ := database.Split(item.GetKey())
	return db == 0 && database.Valid(item.GetKey())
}

// escape moves an item in one transaction, with its expiration time. The slot stays the same (DB2).
func (e escaper) escape(ctx context.Context, item *kvv1.ScanItem) error {
	from, to := item.GetKey(), database.Number(0).Store(item.GetKey())
	put := &kvv1.Leaf{Kind: kvv1.OperationKind_OPERATION_KIND_PUT, Key: to, Value: item.GetValue()}
	if item.GetExpiresUs() != 0 {
		put.Expiry, put.TtlUs = kvv1.Expiry_EXPIRY_AT, item.GetExpiresUs()
	}
	answer, err := e.commit(ctx, &kvv1.Txn{
		Compares: []*kvv1.Compare{
			{Kind: kvv1.CompareKind_COMPARE_KIND_VERSION_EQUAL, Key: from, Version: item.GetVersion()},
			{Kind: kvv1.CompareKind_COMPARE_KIND_ABSENT, Key: to},
		},
		Then: []*kvv1.Leaf{put, {Kind: kvv1.OperationKind_OPERATION_KIND_DELETE, Key: from}},
		Otherwise: []*kvv1.Leaf{
			{Kind: kvv1.OperationKind_OPERATION_KIND_GET, Key: from},
			{Kind: kvv1.OperationKind_OPERATION_KIND_GET, Key: to},
		},
	})
	if err != nil || !answer.GetOtherwise() {
		return err
	}
	if len(answer.GetLeaves()) != 2 {
		return kverr.New(kverr.Unavailable, "the leader has dropped the results of the transaction")
	}
	source, target := answer.GetLeaves()[0], answer.GetLeaves()[1]
	if source.GetVersion() != item.GetVersion() { // it has expired, or a former leader has moved it
		return nil
	}
	// Both exist, so the target only looks escaped. It is another old key, and has to make room.
	err = e.escape(ctx, &kvv1.ScanItem{Key: to, Value: target.GetValue(), Version: target.GetVersion(), ExpiresUs: target.GetExpiresUs()})
	if err != nil {
		return err
	}
	return e.escape(ctx, item)
}

// commit marks the transaction as prepaid, so that a low disk admits it. Nobody could delete keys to make room.
func (e escaper) commit(ctx context.Context, txn *kvv1.Txn) (*kvv1.Answer, error) {
	op := &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_TXN, Txn: txn, Prepaid: true}
	request := &peerv1.ForwardBatchRequest{ClusterId: e.cluster, Caller: access.Root, Operations: []*kvv1.Operation{op}}
	response, err := e.pool.Peer(e.leader, peers.ChangeTimeout, wire.MaybeSent).ForwardBatch(ctx, request, anySize)
	if err != nil {
		return nil, err
	}
	if len(response.GetAnswers()) != 1 {
		return nil, kverr.New(kverr.Internal, "node %s sent %d answers for one transaction", e.leader.Short(), len(response.GetAnswers()))
	}
	answer := response.GetAnswers()[0]
	return answer, wire.ErrorFromProto(answer.GetError())
}
