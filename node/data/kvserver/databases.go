package kvserver

import (
	"bytes"
	"context"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/state/scan"
)

// This file confines a gRPC call to its database. ServeBatch and ServeOperation take stored keys.

// DatabaseOptions make a gRPC server honor database.Header. ServerOptions includes them.
func (s *Server) DatabaseOptions() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, serve grpc.UnaryHandler) (any, error) {
			ctx, err := s.selectDatabase(ctx)
			if err != nil {
				return nil, err
			}
			return serve(ctx, req)
		}),
		grpc.ChainStreamInterceptor(func(service any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, serve grpc.StreamHandler) error {
			ctx, err := s.selectDatabase(stream.Context())
			if err != nil {
				return err
			}
			return serve(service, databaseStream{stream, ctx})
		}),
	}
}

func (s *Server) selectDatabase(ctx context.Context) (context.Context, error) {
	values := metadata.ValueFromIncomingContext(ctx, database.Header)
	if len(values) == 0 {
		return ctx, nil
	}
	db, err := database.Parse(strings.Join(values, ","))
	if err != nil {
		return nil, s.fault(kverr.Invalid, "header %s: %v", database.Header, err)
	}
	return database.With(ctx, db), nil
}

type databaseStream struct {
	grpc.ServerStream
	ctx context.Context
}

// Context implements grpc.ServerStream.
func (s databaseStream) Context() context.Context { return s.ctx }

// checkMarkedKeys refuses the stored keys with the marker that no database has. Those of an older
// release can be read and deleted untranslated, which is how package migrate moves them (DB4).
func checkMarkedKeys(ctx context.Context, op *kvv1.Operation) (err error) {
	if !kvop.MayHaveMarkedKey(op) {
		return nil
	}
	kvop.VisitKeys(op, func(key *[]byte) {
		switch {
		case !database.Marked(*key), database.Valid(*key):
		case database.From(ctx) == database.All && onlyReadsOrDeletes(op, *key):
		default:
			err = kverr.New(kverr.Invalid, "a key begins with %s, but is not the stored key of any database; write it to database 0", database.Marker)
		}
	})
	return err
}

func onlyReadsOrDeletes(op *kvv1.Operation, key []byte) bool {
	if op.Kind != kvv1.OperationKind_OPERATION_KIND_TXN {
		return isRead(op) || op.Kind == kvv1.OperationKind_OPERATION_KIND_DELETE
	}
	return !slices.ContainsFunc(slices.Concat(op.GetTxn().GetThen(), op.GetTxn().GetOtherwise()), func(leaf *kvv1.Leaf) bool {
		harmless := leaf.Kind == kvv1.OperationKind_OPERATION_KIND_GET || leaf.Kind == kvv1.OperationKind_OPERATION_KIND_DELETE
		return !harmless && bytes.Equal(leaf.Key, key)
	})
}

// confineScan limits a scan to the database of its call, and returns a range that contains its stored keys.
func (s *Server) confineScan(ctx context.Context, spec *scan.Spec) *replica.KeyRange {
	db := database.From(ctx)
	spec.Database = &db
	spec.WithoutNamespaces = s.hidesNamespaces(ctx, db) && !onlyNamespaces(spec.From, spec.To)
	parts := db.StoreRange(database.Range{From: string(spec.From), To: string(spec.To)})
	return &replica.KeyRange{From: []byte(parts[0].From), To: []byte(parts[len(parts)-1].To)}
}

// hidesNamespaces reports whether a scan or a watch must leave out the etcd namespaces, which the permissions
// for all numbered databases do not cover.
func (s *Server) hidesNamespaces(ctx context.Context, db database.Number) bool {
	return db == database.All && s.opts.MayRead != nil && !s.opts.MayRead(ctx, database.Namespaces.Bound(nil))
}

// onlyNamespaces reports whether a range of stored keys can have nothing but namespaces.
func onlyNamespaces(from, to []byte) bool {
	return string(from) >= database.Namespaces.Prefix(nil) && len(to) > 0 && string(to) <= database.Namespaces.End()
}

// authorizeNamespaces refuses a page that has met a hidden namespace. A scan of only the namespaces does not
// leave them out, because its caller would conclude that there are none.
func (p *pager) authorizeNamespaces(page *scan.Page) error {
	ctx := p.call.ctx
	isEmpty := page.Count == 0 && len(page.Items) == 0 && len(page.Sums) == 0
	if isEmpty || !onlyNamespaces(p.from, p.to) || database.From(ctx) != database.All {
		return nil
	}
	return p.call.server.authorizeRange(database.With(ctx, database.Namespaces), VerbScan, nil, nil)
}

// showSet returns a set as the caller of a watch may see it.
func (s *Server) showSet(ctx context.Context, db database.Number, set *kvv1.ChangeSet) *kvv1.ChangeSet {
	set = s.hideRenameSources(ctx, set)
	ofNamespace := func(c *kvv1.Change) bool {
		of, _ := database.Split(c.Key)
		return of == database.Namespaces
	}
	if s.hidesNamespaces(ctx, db) && slices.ContainsFunc(set.GetChanges(), ofNamespace) {
		set = proto.CloneOf(set) // streams share their sets
		set.Changes = slices.DeleteFunc(set.Changes, ofNamespace)
	}
	return loadSet(db, set)
}

// loadSet returns a set with the keys of a database. Streams share their sets, so it changes a copy.
func loadSet(db database.Number, set *kvv1.ChangeSet) *kvv1.ChangeSet {
	if db == database.All || !slices.ContainsFunc(set.GetChanges(), func(c *kvv1.Change) bool { return database.Marked(c.Key) }) {
		return set
	}
	set = proto.CloneOf(set)
	for _, c := range set.Changes {
		c.Key = database.Key(c.Key)
	}
	return set
}
