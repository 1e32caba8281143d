package local

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/health"
)

// This file says how callers wait for replicas to catch up.

// settleTimeout bounds how long Up waits for that. The cluster serves without them.
const settleTimeout = 5 * time.Second

// settle gives the replicas of nodes that have just started a moment to catch up, so that the
// cluster is usually healthy when Up returns.
func (c *Cluster) settle(ctx context.Context, st *state, cfg Config) {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	var lagging string
	err := c.awaitStatus(ctx, st, func(answer *adminv1.ClusterStatusResponse) string {
		lagging = health.Diagnose(answer, time.Now()).Lagging()
		return lagging
	})
	if err != nil && lagging != "" {
		cfg.note("%s: do not stop another node until kvctl cluster status --check succeeds", lagging)
	}
}

// awaitTurn waits until a node of a rolling restart may stop. A cluster that is unavailable
// already does not prevent that, since the restart may be what it needs.
func (c *Cluster) awaitTurn(ctx context.Context, name string, failed []string) error {
	st, err := c.loadRunning(failed)
	if err != nil || st.ClusterID == "" || len(st.Nodes) == 0 {
		return err
	}
	away := append([]string{name}, failed...)
	var lagging string
	var needed bool
	err = c.awaitStatus(ctx, st, func(answer *adminv1.ClusterStatusResponse) string {
		report := health.Diagnose(answer, time.Now())
		if needed = report.Tolerates(name) && !report.Tolerates(away...); needed {
			return "" // waiting does not bring a failed node back
		}
		lagging = report.Lagging(away...)
		return lagging
	})
	switch {
	case needed:
		return fmt.Errorf("shards would lose their quorum if %s stopped while %s is down", name, strings.Join(failed, ", "))
	case lagging != "":
		return err
	}
	return nil
}

// awaitServing waits until every shard has a leader and all replicas have caught up, as seen by
// the nodes that run now. Others, and those that failed, are not waited for, and neither is a
// cluster that was not formed.
func (c *Cluster) awaitServing(ctx context.Context, failed []string) error {
	st, err := c.loadRunning(failed)
	if err != nil || st.ClusterID == "" {
		return err
	}
	if len(st.Nodes) == 0 {
		return &NotReadyError{What: "no node is running normally"}
	}
	return c.awaitStatus(ctx, st, func(answer *adminv1.ClusterStatusResponse) string {
		_, missing := notServing(answer, st)
		return cmp.Or(missing, health.Diagnose(answer, time.Now()).Lagging(failed...))
	})
}

// loadRunning loads the state with only the nodes that run and have not failed.
func (c *Cluster) loadRunning(failed []string) (*state, error) {
	st, err := c.load()
	if err != nil {
		return nil, err
	}
	st.Nodes = slices.DeleteFunc(st.Nodes, func(n *nodeState) bool {
		return n.Process.look() != running || slices.Contains(failed, n.Name)
	})
	return st, nil
}

func failedNames(err error) (names []string) {
	for _, e := range NodeErrors(err) {
		names = append(names, e.Node)
	}
	return names
}
