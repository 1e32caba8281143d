package torture

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/tests/workload"
)

// This file has what the workload read-through adds to a run.

// originQuota has room for the marks of an hour of failed writes, which are never evicted.
const originQuota = 4 << 20

func (r *run) newOrigin(ctx context.Context) (workload.Workload, error) {
	if err := r.setOriginQuota(ctx); err != nil {
		return nil, fmt.Errorf("set the evicting quota of the workload %s: %w", workload.ReadThrough, err)
	}
	return &workload.Origin{
		Open: r.openWriter, Dial: r.lines.Dial, QuotaBytes: originQuota, Honest: r.plan.honest(),
		InDoubtTTL: 2500 * time.Millisecond, // long enough for a lease
	}, nil
}

func (r *run) openWriter(opts ...client.Option) (*client.Client, error) {
	endpoints, err := r.cluster.Endpoints()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return r.open(ctx, endpoints, opts...)
}

// setOriginQuota asks one node after another, since only the leader of the system shard accepts it.
func (r *run) setOriginQuota(ctx context.Context) error {
	quota := &adminv1.Quota{Prefix: []byte(workload.OriginQuotaPrefix), LimitBytes: originQuota, Evict: true}
	endpoints, failures := r.cluster.Endpoints()
	for _, address := range endpoints {
		err := withConn(ctx, r.cluster, address, clusterTimeout, func(ctx context.Context, conn *grpc.ClientConn) error {
			_, err := adminv1.NewQuotasClient(conn).SetQuota(ctx, &adminv1.SetQuotaRequest{Quota: quota})
			return err
		})
		if err == nil {
			return nil
		}
		failures = errors.Join(failures, err)
	}
	return failures
}

// countOrigin puts the counts of the workload into the report. A run without an essential one is incomplete.
func (r *run) countOrigin(rep *Report) {
	for _, l := range r.loads {
		o, is := l.workload.(*workload.Origin)
		if !is {
			continue
		}
		rep.ReadThrough = o.Counts()
		for _, what := range workload.OriginEssentials() {
			if rep.ReadThrough[what] == 0 {
				rep.Trouble = append(rep.Trouble, fmt.Sprintf("%s: the run had no %s", l.name, what))
			}
		}
	}
}

// ReadThroughSummary describes the workload read-through in one line, or is empty if it did not run.
func (rep *Report) ReadThroughSummary() string {
	if rep.ReadThrough == nil {
		return ""
	}
	return workload.SummarizeOrigin(rep.ReadThrough)
}
