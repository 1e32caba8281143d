package kv

import (
	"context"
	"slices"

	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/ports/etcd/session"
)

// authorize checks the permissions for all that a request may do, whichever branches run.
func authorize(ctx context.Context, s *session.Session, r mvcc.Request) error {
	switch r := r.(type) {
	case *mvcc.Range:
		return s.Authorize(ctx, access.Read, r.Span)
	case *mvcc.Delete:
		return authorizeWrite(ctx, s, r.Span, r.PrevKV)
	case *mvcc.Put:
		if err := authorizeWrite(ctx, s, mvcc.Span{Key: r.Key}, r.PrevKV); err != nil {
			return err
		}
		return s.AuthorizeLease(ctx, access.Write, r.Lease)
	case *mvcc.Txn:
		for i := range r.Compares {
			if err := s.Authorize(ctx, access.Read, r.Compares[i].Span); err != nil {
				return err
			}
		}
		for _, op := range slices.Concat(r.Success, r.Failure) {
			if err := authorize(ctx, s, op); err != nil {
				return err
			}
		}
	}
	return nil
}

// auditRangeDeletes logs the deletions with a range end. It precedes the request, so it covers both branches.
func auditRangeDeletes(ctx context.Context, s *session.Session, r mvcc.Request) {
	switch r := r.(type) {
	case *mvcc.Delete:
		if len(r.End) > 0 {
			s.Guard.AuditNamespaceDelete(ctx, s.Name(), r.Key, r.End)
		}
	case *mvcc.Txn:
		for _, op := range slices.Concat(r.Success, r.Failure) {
			auditRangeDeletes(ctx, s, op)
		}
	}
}

func authorizeWrite(ctx context.Context, s *session.Session, span mvcc.Span, reads bool) error {
	if err := s.Authorize(ctx, access.Write, span); err != nil || !reads {
		return err
	}
	return s.Authorize(ctx, access.Read, span)
}
