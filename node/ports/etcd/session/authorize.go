package session

import (
	"context"

	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/node/auth/access"
)

// Guard decides and audits who may do what, as *auth.Guard does.
type Guard interface {
	AuthorizeNamespace(ctx context.Context, namespace string) error
	AuthorizeNamespaceKeys(ctx context.Context, right access.Right, key, end []byte) error
	GrantsNamespace(ctx context.Context, right access.Right) bool
	AuthorizeAnyNamespaceKey(ctx context.Context) error
	AuditNamespaceDelete(ctx context.Context, namespace string, key, end []byte)
	NotPrimary() error
}

// CheckUser refuses a caller who has lost its login, or has been given another namespace, since the call began.
func (s *Session) CheckUser(ctx context.Context) error {
	return s.Guard.AuthorizeNamespace(ctx, s.Name())
}

// Authorize checks that the caller has the right access.Read or access.Write on all keys of a span. It is
// cheap, and follows changes of the permissions, so a stream calls it before each delivery.
func (s *Session) Authorize(ctx context.Context, right access.Right, span mvcc.Span) error {
	if err := s.CheckUser(ctx); err != nil {
		return err
	}
	return s.Guard.AuthorizeNamespaceKeys(ctx, right, span.Key, span.End)
}

// AuthorizeAnyKey refuses a caller who may neither read nor write any key of the namespace.
func (s *Session) AuthorizeAnyKey(ctx context.Context) error {
	if err := s.CheckUser(ctx); err != nil {
		return err
	}
	if err := s.Guard.AuthorizeAnyNamespaceKey(ctx); err != nil {
		return err
	}
	return s.Guard.NotPrimary()
}

// AuthorizeLease checks that the caller has a right on all keys of a lease. It accepts the ID 0.
func (s *Session) AuthorizeLease(ctx context.Context, right access.Right, id int64) error {
	if id == 0 {
		return nil
	}
	if err := s.CheckUser(ctx); err != nil {
		return err
	}
	if s.Guard.GrantsNamespace(ctx, right) {
		return s.Guard.NotPrimary() // a renewal passes no other check of that
	}
	n := s.Namespace
	n.Memory = nil // it holds one page at a time
	for next := (&mvcc.GetLease{ID: id, Keys: true}); ; {
		page, err := n.Do(ctx, next)
		for i := 0; err == nil && i < len(page.KVs); i++ {
			err = s.Guard.AuthorizeNamespaceKeys(ctx, right, page.KVs[i].Key, nil)
		}
		if err != nil || !page.More {
			return err
		}
		next.From = page.Next
	}
}
