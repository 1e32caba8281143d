package etcdimport

import (
	"context"
	"iter"
	"math"
	"slices"
	"time"

	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/mvcc"
)

// The bounds of a batch. Several records repeat a key, so it may cost five times its bytes, which is a third
// of a command's basic budget. A larger change is a batch of its own.
const (
	batchChanges = 1024
	batchBytes   = collection.MaxBytes / 16
)

// target is the namespace that is being filled.
type target struct {
	cluster *admin.Cluster
	name    string
	timeout time.Duration

	sent         int64 // the changes that the namespace has
	pending      []mvcc.KeyValue
	pendingBytes int
}

// call runs an action that may be repeated, on any node.
func (t *target) call(ctx context.Context, do admin.Action) error {
	transient := func(err error) bool {
		return slices.Contains([]kverr.Kind{kverr.Unavailable, kverr.Overloaded, kverr.NotLeader, kverr.OutcomeUnknown, kverr.Deadline}, kverr.KindOf(err))
	}
	return retry(ctx, t.timeout, transient, func(ctx context.Context) error { return t.cluster.Member()(ctx, do) })
}

func (t *target) step(ctx context.Context, conn admin.Conn, r mvcc.Request) (mvcc.Response, error) {
	req := &adminv1.ImportNamespaceRequest{Name: t.name, Request: mvcc.EncodeRequest(r)}
	resp, err := conn.ImportNamespace(ctx, req, grpc.MaxCallRecvMsgSize(2*collection.MaxBytes))
	if err != nil {
		return mvcc.Response{}, err
	}
	return mvcc.DecodeResponse(resp.GetResponse())
}

func (t *target) do(ctx context.Context, r mvcc.Request) (res mvcc.Response, err error) {
	err = t.call(ctx, func(ctx context.Context, conn admin.Conn) (err error) {
		res, err = t.step(ctx, conn, r)
		return err
	})
	return res, err
}

// doAll runs grants or revocations in any order.
func (t *target) doAll(ctx context.Context, requests []mvcc.Request) error {
	for chunk := range slices.Chunk(requests, batchChanges) {
		err := t.call(ctx, func(ctx context.Context, conn admin.Conn) error {
			return inParallel(ctx, len(chunk), func(ctx context.Context, i int) error {
				_, err := t.step(ctx, conn, &mvcc.DuringImport{Request: chunk[i]})
				return err
			})
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (t *target) exists(ctx context.Context) (found bool, err error) {
	err = t.call(ctx, func(ctx context.Context, conn admin.Conn) error {
		all, err := conn.ListNamespaces(ctx, &adminv1.ListNamespacesRequest{})
		found = slices.ContainsFunc(all.GetNamespaces(), func(n *adminv1.Namespace) bool { return n.GetName() == t.name })
		return err
	})
	return found, err
}

// create makes the namespace, or empties one whose import is unfinished, and returns its quota.
func (t *target) create(ctx context.Context, limits *adminv1.NamespaceLimits) (quota int64, err error) {
	err = t.call(ctx, func(ctx context.Context, conn admin.Conn) error {
		created, err := conn.CreateNamespace(ctx, &adminv1.CreateNamespaceRequest{Name: t.name, Limits: limits, ForImport: true})
		quota = created.GetNamespace().GetLimits().GetMaxBytes()
		return err
	})
	return quota, err
}

func (t *target) setQuota(ctx context.Context, quota int64) error {
	return t.call(ctx, func(ctx context.Context, conn admin.Conn) error {
		_, err := conn.LimitNamespace(ctx, &adminv1.LimitNamespaceRequest{Name: t.name, Limits: &adminv1.NamespaceLimits{MaxBytes: &quota}})
		return err
	})
}

// add queues changes, and sends each batch that is full.
func (t *target) add(ctx context.Context, changes ...mvcc.KeyValue) error {
	for _, kv := range changes {
		if len(t.pending) == batchChanges || t.pendingBytes+kv.Size() > batchBytes {
			if err := t.flush(ctx); err != nil {
				return err
			}
		}
		t.pending = append(t.pending, kv)
		t.pendingBytes += kv.Size()
	}
	return nil
}

func (t *target) flush(ctx context.Context) error {
	if len(t.pending) == 0 {
		return nil
	}
	if _, err := t.do(ctx, &mvcc.Import{Offset: t.sent, Changes: t.pending}); err != nil {
		return err
	}
	t.sent += int64(len(t.pending))
	t.pending, t.pendingBytes = nil, 0
	return nil
}

// keys yields the current keys in order.
func (t *target) keys(ctx context.Context) iter.Seq2[mvcc.KeyValue, error] {
	return func(yield func(mvcc.KeyValue, error) bool) {
		scan := &mvcc.Scan{Span: mvcc.Everything, Limit: math.MaxInt64}
		for more := true; more; {
			page, err := t.do(ctx, &mvcc.DuringImport{Request: scan})
			if err != nil {
				yield(mvcc.KeyValue{}, err)
				return
			}
			for _, kv := range page.KVs {
				if !yield(kv, nil) {
					return
				}
			}
			more = scan.Advance(&page)
		}
	}
}

// leases returns the TTL of each lease.
func (t *target) leases(ctx context.Context) (map[int64]int64, error) {
	ttls := make(map[int64]int64)
	list := &mvcc.ListLeases{}
	for {
		page, err := t.do(ctx, &mvcc.DuringImport{Request: list})
		for _, lease := range page.Leases {
			ttls[lease.ID] = lease.TTL
		}
		if err != nil || !page.More {
			return ttls, err
		}
		list.From = page.Next
	}
}

// open ends the import. It is sent once, because a repetition would be refused.
func (t *target) open(ctx context.Context, revision, compacted int64) (opened *mvcc.State, err error) {
	err = t.cluster.Endpoint(wire.MaybeSent).Within(t.timeout)(ctx, func(ctx context.Context, conn admin.Conn) error {
		res, err := t.step(ctx, conn, &mvcc.FinishImport{Revision: revision, Compacted: compacted, Changes: t.sent})
		opened = res.State
		return err
	})
	return opened, err
}
