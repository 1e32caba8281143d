package quotas

import (
	"context"
	"fmt"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/prefixquota"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/control/catalog"
)

// ListQuotas implements adminv1.QuotasServer.
func (s *Service) ListQuotas(context.Context, *adminv1.ListQuotasRequest) (*adminv1.ListQuotasResponse, error) {
	if s.opts.Map() == nil {
		return nil, kverr.New(kverr.NotInitialized, "node %s has not joined a cluster yet", s.opts.Self.Short())
	}
	resp := new(adminv1.ListQuotasResponse)
	for _, u := range s.Usage() {
		resp.Quotas = append(resp.Quotas, &adminv1.QuotaUsage{
			Quota:     &adminv1.Quota{Database: uint32(u.Database), Prefix: []byte(u.Prefix), LimitBytes: u.Limit, Evict: u.Evict},
			UsedBytes: u.Bytes, Incomplete: u.Incomplete, Exceeded: u.Refusing, NothingToEvict: u.NothingToEvict, EvictedKeys: u.total.evicted,
		})
	}
	return resp, nil
}

// SetQuota implements adminv1.QuotasServer.
func (s *Service) SetQuota(ctx context.Context, req *adminv1.SetQuotaRequest) (*adminv1.SetQuotaResponse, error) {
	pb := req.GetQuota()
	q := prefixquota.Quota{Scope: scopeOf(pb.GetDatabase(), pb.GetPrefix()), Limit: pb.GetLimitBytes(), Evict: pb.GetEvict()}
	if err := q.Validate(); err != nil {
		return nil, err
	}
	previous, err := s.change(ctx, q.Scope, func(t prefixquota.Table) (prefixquota.Table, error) {
		if req.GetIfAbsent() && t.Limit(q.Scope) != 0 {
			return t, nil
		}
		if err := q.CheckStorable(s.opts.Map().Level()); err != nil {
			return t, err
		}
		return t.With(q)
	})
	if err != nil {
		return nil, err
	}
	return &adminv1.SetQuotaResponse{PreviousLimitBytes: previous.Limit, PreviousEvict: previous.Evict}, nil
}

// RemoveQuota implements adminv1.QuotasServer.
func (s *Service) RemoveQuota(ctx context.Context, req *adminv1.RemoveQuotaRequest) (*adminv1.RemoveQuotaResponse, error) {
	scope := scopeOf(req.GetDatabase(), req.GetPrefix())
	previous, err := s.change(ctx, scope, func(t prefixquota.Table) (prefixquota.Table, error) { return t.Without(scope), nil })
	if err != nil {
		return nil, err
	}
	return &adminv1.RemoveQuotaResponse{PreviousLimitBytes: previous.Limit}, nil
}

// scopeOf turns a database that is out of range into another invalid one.
func scopeOf(db uint32, prefix []byte) prefixquota.Scope {
	return prefixquota.Scope{Database: database.Number(min(db, uint32(database.All))), Prefix: string(prefix)}
}

// change edits the quota of one scope, sends the new map to all nodes, and returns the previous quota.
func (s *Service) change(ctx context.Context, scope prefixquota.Scope, edit func(prefixquota.Table) (prefixquota.Table, error)) (previous prefixquota.Quota, err error) {
	system, err := s.opts.Controller.Lead()
	if err != nil {
		return previous, err
	}
	before, after, err := system.ChangeQuotas(ctx, edit)
	if err != nil {
		return previous, err
	}
	previous = before.Of(scope)
	if current := after.Of(scope); current != previous {
		event := &adminv1.Event{Kind: catalog.EventQuota, Detail: describeChange(ctx, previous, current)}
		s.opts.Controller.RecordEvent(context.WithoutCancel(ctx), system, event)
	}
	if err := system.Publish(ctx); err != nil {
		return previous, kverr.New(kverr.OutcomeUnknown, "the quota was stored, but this node could not send it to the others: %w", err)
	}
	return previous, nil
}

// describeChange leaves out the prefix, because users who may read no key can see the events.
func describeChange(ctx context.Context, previous, current prefixquota.Quota) string {
	var detail string
	switch {
	case previous.Limit == 0:
		detail = fmt.Sprintf("a storage quota of %s was set", current.Describe())
	case current.Limit == 0:
		detail = fmt.Sprintf("a storage quota of %s was removed", previous.Describe())
	default:
		detail = fmt.Sprintf("a storage quota was changed from %s to %s", previous.Describe(), current.Describe())
	}
	if user := access.From(ctx).Name(); user != "" {
		detail += " by " + user
	}
	return detail
}
