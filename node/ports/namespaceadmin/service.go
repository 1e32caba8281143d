package namespaceadmin

import (
	"context"
	"errors"
	"math"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/data/namespaces"
)

// Service implements adminv1.NamespacesServer.
type Service struct {
	adminv1.UnsafeNamespacesServer

	Executor   *executor.Executor
	Namespaces *namespaces.Client
}

// CreateNamespace implements adminv1.NamespacesServer.
func (s *Service) CreateNamespace(ctx context.Context, req *adminv1.CreateNamespaceRequest) (*adminv1.CreateNamespaceResponse, error) {
	ctx = executor.Identified(ctx)
	create := &mvcc.Create{Limits: s.Namespaces.NewLimits(), ForImport: req.GetForImport()}
	err := errors.Join(checkName(req.GetName()), checkLimits(req.GetLimits()))
	if err == nil && create.ForImport {
		create.Limits, err = s.discardImport(ctx, req.GetName())
	}
	if err != nil {
		return nil, err
	}
	create.Limits = withLimits(create.Limits, req.GetLimits())
	res, err := s.do(ctx, req.GetName(), create)
	if err == nil && res.State.Limits != create.Limits { // an import without any limit has inherited some
		res, err = s.do(ctx, req.GetName(), &mvcc.SetLimits{Limits: create.Limits})
	}
	if err != nil {
		return nil, err
	}
	return &adminv1.CreateNamespaceResponse{Namespace: s.describe(req.GetName(), res.State)}, nil
}

// LimitNamespace implements adminv1.NamespacesServer. It fails with kverr.CondFailed if there is no such namespace.
func (s *Service) LimitNamespace(ctx context.Context, req *adminv1.LimitNamespaceRequest) (*adminv1.LimitNamespaceResponse, error) {
	if err := errors.Join(checkName(req.GetName()), checkLimits(req.GetLimits())); err != nil {
		return nil, err
	}
	unchanged := mvcc.Limits{MaxBytes: -1, RetainRevisions: -1, RetainFor: -1}
	res, err := s.do(executor.Identified(ctx), req.GetName(), &mvcc.SetLimits{Limits: withLimits(unchanged, req.GetLimits())})
	if errors.Is(err, mvcc.ErrNoNamespace) {
		return nil, kverr.New(kverr.CondFailed, "%s: %w", req.GetName(), mvcc.ErrNoNamespace)
	}
	if err != nil {
		return nil, err
	}
	return &adminv1.LimitNamespaceResponse{Namespace: s.describe(req.GetName(), res.State)}, nil
}

// RemoveNamespace implements adminv1.NamespacesServer.
func (s *Service) RemoveNamespace(ctx context.Context, req *adminv1.RemoveNamespaceRequest) (*adminv1.RemoveNamespaceResponse, error) {
	if err := checkName(req.GetName()); err != nil {
		return nil, err
	}
	remove := &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_DELETE, Condition: kvv1.Condition_CONDITION_PRESENT}
	_, err := s.onKey(executor.Identified(ctx), req.GetName(), remove)
	if err != nil && !errors.Is(err, kverr.CondFailed) {
		return nil, err
	}
	return &adminv1.RemoveNamespaceResponse{Existed: err == nil}, nil
}

// do runs a request, and gives a refusal its kind.
func (s *Service) do(ctx context.Context, name string, r mvcc.Request) (mvcc.Response, error) {
	res, err := s.Namespaces.Open(name).Do(ctx, r)
	refusal, refused := errors.AsType[mvcc.Refusal](err)
	if _, typed := errors.AsType[*kverr.Error](err); typed || !refused {
		return res, err
	}
	kind := kverr.Conflict
	switch refusal {
	case mvcc.ErrNoSpace:
		kind = kverr.NoSpace
	case mvcc.ErrKeyTooLarge:
		kind = kverr.TooLarge
	}
	return res, kverr.New(kind, "%s: %w", name, err)
}

// onKey applies an operation to the stored key of a namespace.
func (s *Service) onKey(ctx context.Context, name string, op *kvv1.Operation) (*kvv1.Answer, error) {
	op.Key = database.NamespaceKey(name)
	answer := s.Executor.Do(access.Checked(ctx), []*kvv1.Operation{op}, executor.Mode{})[0]
	if answer.Error != nil {
		return nil, wire.ErrorFromProto(answer.Error)
	}
	return answer, nil
}

func checkName(name string) error {
	if err := database.CheckNamespace(name); err != nil {
		return kverr.New(kverr.Invalid, "%w", err)
	}
	return nil
}

func checkLimits(l *adminv1.NamespaceLimits) error {
	if min(l.GetMaxBytes(), l.GetRetainRevisions(), l.GetRetainForUs()) < 0 {
		return kverr.New(kverr.Invalid, "a limit of a namespace is negative; use 0 for no limit")
	}
	if l.GetRetainForUs() > math.MaxInt64/int64(time.Microsecond) {
		return kverr.New(kverr.Invalid, "the retention of a namespace is longer than 292 years; use 0 for no limit")
	}
	return nil
}

// withLimits replaces those limits that are present in a request.
func withLimits(limits mvcc.Limits, given *adminv1.NamespaceLimits) mvcc.Limits {
	if given == nil {
		return limits
	}
	if given.MaxBytes != nil {
		limits.MaxBytes = given.GetMaxBytes()
	}
	if given.RetainRevisions != nil {
		limits.RetainRevisions = given.GetRetainRevisions()
	}
	if given.RetainForUs != nil {
		limits.RetainFor = time.Duration(given.GetRetainForUs()) * time.Microsecond
	}
	return limits
}
