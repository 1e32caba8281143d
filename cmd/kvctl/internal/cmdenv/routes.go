package cmdenv

import (
	"context"
	"fmt"
	"time"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/advice"
	"github.com/ringfort/ringfort/internal/kverr"
)

// Member leads to any member of the cluster, within --timeout.
func (e *Env) Member() admin.Route { return e.Cluster.Member().Within(e.Timeout) }

// SystemLeader leads to the leader of the system shard, and adds advice to the errors of the search.
func (e *Env) SystemLeader(limit time.Duration) admin.Route {
	return admin.Route(func(ctx context.Context, do admin.Action) error {
		system, err := e.Cluster.OnSystemLeader(ctx, do)
		if kverr.KindOf(err) == kverr.Format && system != nil && system.Leader != nil {
			return advice.OlderVersion(fmt.Sprintf("%s, which leads shard %d,", system.Leader.Label(), system.ID), err)
		}
		return advice.ExplainSystemLoss(err, system)
	}).Within(limit)
}
