package namespaceadmin

import (
	"context"
	"errors"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/node/data/executor"
)

// ImportNamespace implements adminv1.NamespacesServer. Every step may be repeated.
func (s *Service) ImportNamespace(ctx context.Context, req *adminv1.ImportNamespaceRequest) (*adminv1.ImportNamespaceResponse, error) {
	if err := checkName(req.GetName()); err != nil {
		return nil, err
	}
	step, _ := mvcc.DecodeRequest(req.GetRequest())
	switch step.(type) {
	case *mvcc.Import, *mvcc.DuringImport, *mvcc.FinishImport:
	default:
		return nil, kverr.New(kverr.Invalid, "the request is not a step of an import; use the kvctl of the cluster's version")
	}
	res, err := s.do(executor.Identified(ctx), req.GetName(), step)
	if err != nil && !errors.Is(err, mvcc.ErrLeaseExists) && !errors.Is(err, mvcc.ErrLeaseNotFound) {
		return nil, err
	}
	return &adminv1.ImportNamespaceResponse{Response: res.Encode()}, nil
}

// discardImport removes what an unfinished import has left, and returns the limits that the namespace had,
// or those of a new one. The removal depends on the version, so it spares a namespace whose import has
// finished meanwhile.
func (s *Service) discardImport(ctx context.Context, name string) (mvcc.Limits, error) {
	status := collection.NamespaceCommand(&mvcc.Status{}).Encode()
	answer, err := s.onKey(ctx, name, &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_GET, Value: status})
	if err != nil {
		return mvcc.Limits{}, err
	}
	res, err := collection.NamespaceResponse(answer.GetValue())
	if err != nil { // there is no namespace
		return s.Namespaces.NewLimits(), nil
	}
	if !res.State.Importing {
		return res.State.Limits, nil
	}
	_, err = s.onKey(ctx, name, &kvv1.Operation{
		Kind: kvv1.OperationKind_OPERATION_KIND_DELETE, Condition: kvv1.Condition_CONDITION_VERSION, IfVersion: answer.GetVersion(),
	})
	if errors.Is(err, kverr.CondFailed) {
		err = kverr.New(kverr.Conflict, "%s: another import is writing the namespace; wait for it, or stop it", name)
	}
	return res.State.Limits, err
}
