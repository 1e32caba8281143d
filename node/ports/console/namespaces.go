package console

import (
	"context"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/health"
)

// namespaceRefresh is long, because a listing asks every shard.
const namespaceRefresh = 30 * time.Second

type namespaceList struct {
	figure[*adminv1.ListNamespacesResponse]
	Rows []namespaceRow
}

type namespaceRow struct {
	*adminv1.Namespace
	Used, Quota uint64
	RetainFor   time.Duration
	Share       meter
	Badge       badge
}

func namespacesPage(r *request) (page, error) {
	ctx, cancel := context.WithTimeout(r.ctx, readTimeout)
	defer cancel()
	var list namespaceList
	if list.Value, list.Err = r.opts.Namespaces.ListNamespaces(ctx, &adminv1.ListNamespacesRequest{}); list.Err == nil {
		list.At = r.now()
	}
	for _, n := range list.Value.GetNamespaces() {
		used, quota := n.GetBytes(), n.GetLimits().GetMaxBytes()
		list.Rows = append(list.Rows, namespaceRow{
			Namespace: n, Used: uint64(used), Quota: uint64(quota), Share: newMeter(float64(used), float64(quota)), Badge: namespaceBadge(n),
			RetainFor: time.Duration(n.GetLimits().GetRetainForUs()) * time.Microsecond,
		})
	}
	return page{template: "namespaces", Title: "Namespaces", Refresh: namespaceRefresh, Data: list}, nil
}

func namespaceBadge(n *adminv1.Namespace) badge {
	switch {
	case n.GetState() == adminv1.NamespaceState_NAMESPACE_STATE_FULL:
		return badge{bad, health.NamespaceState(n)}
	case n.GetState() != adminv1.NamespaceState_NAMESPACE_STATE_READY:
		return badge{neutral, health.NamespaceState(n)}
	case health.NamespaceNearlyFull(n.GetBytes(), n.GetLimits().GetMaxBytes()):
		return badge{warning, "nearly full"}
	}
	return badge{good, health.NamespaceState(n)}
}
