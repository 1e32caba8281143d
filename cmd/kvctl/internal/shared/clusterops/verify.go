package clusterops

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/verify"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/kverr"
)

// recordTimeout bounds the wait for the system shard, which stores the results.
const recordTimeout = 5 * time.Second

// VerifyShards compares replicas and records the results in the cluster, so that its status
// reports them. An explicit limit applies to the whole verification, and a default one to each range.
func VerifyShards(ctx context.Context, env *cmdenv.Env, shards []uint, limit time.Duration, explicit bool) (id string, report *verify.Report, err error) {
	comparing := ctx
	if explicit {
		var cancel context.CancelFunc
		comparing, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}
	cluster := NewVerifiedCluster(env.Cluster, shards)
	report, err = verify.RunWhileAdvancing(comparing, cluster, limit, func(r verify.Result) {
		if env.Out.Progress && r.Result != verify.Equal {
			env.Out.Note("shard %d: %s", r.Shard, r.Result)
		}
	})
	if err != nil {
		return "", nil, err
	}
	if cause := context.Cause(ctx); errors.Is(cause, exit.ErrInterrupted) {
		return "", nil, cause
	}
	if err := recordVerifications(ctx, env, report); err != nil {
		env.Out.Note("the result was not recorded, so kvctl cluster status does not show it: %v", err)
	}
	return cluster.id, report, nil
}

func recordVerifications(ctx context.Context, env *cmdenv.Env, report *verify.Report) error {
	req := new(adminv1.RecordVerificationRequest)
	for _, shard := range report.Shards {
		if v := shard.Verification(); v != nil {
			req.Verifications = append(req.Verifications, v)
		}
	}
	if len(req.Verifications) == 0 {
		return nil
	}
	_, err := admin.Call(ctx, env.SystemLeader(recordTimeout), admin.Conn.RecordVerification, req)
	return err
}

// VerdictOf is the error, and so the exit code, that a report comes to. That
// replicas differ outranks that others could not be compared.
func VerdictOf(report *verify.Report) error {
	shardsWith := func(is func(verify.Result) bool) string {
		var ids []string
		for _, s := range report.Shards {
			if is(s) {
				ids = append(ids, fmt.Sprint(s.Shard))
			}
		}
		return strings.Join(ids, ", ")
	}
	switch {
	case !report.Agree:
		return &exit.Error{
			Code: exit.Differ,
			Err:  fmt.Errorf("replicas differ: shard %s", shardsWith(func(r verify.Result) bool { return r.Result == verify.Different })),
			Hint: "keep the nodes' data directories and logs: one of the nodes has lost data, or this is a bug; see docs/operate/divergence.md and kvctl shard rebuild --help",
		}
	case !report.Complete:
		return &exit.Error{
			Code: exit.Unverified,
			Err:  fmt.Errorf("not all replicas could be compared: shard %s", shardsWith(func(r verify.Result) bool { return r.Result != verify.Equal })),
			Hint: "kvctl cluster status shows which nodes and leaders are missing, and which disks are full",
		}
	}
	return nil
}

// VerifiedCluster implements verify.Cluster over the admin service of every node.
type VerifiedCluster struct {
	verify.Remote
	cluster *admin.Cluster
	only    []uint // shards; all if empty
	id      string // of the cluster, once asked

	chosen []verify.Shard // the shards that only named when the cluster was first asked

	addresses map[string]string // by node id, as last shown; read-only between calls of Shards
}

// Shards implements verify.Cluster.
func (c *VerifiedCluster) Shards(ctx context.Context) ([]verify.Shard, error) {
	status, err := c.cluster.Status(ctx)
	if err != nil {
		return nil, err
	}
	c.id, c.addresses = status.ClusterID, map[string]string{}
	for _, n := range status.Nodes {
		c.addresses[n.ID] = n.Address
	}
	var shards []verify.Shard
	for _, s := range status.Shards {
		shard := verify.Shard{ID: s.ID, From: s.From, To: s.To}
		if !c.wants(shard) {
			continue
		}
		if s.Leader != nil && s.Ready {
			shard.Leader = s.Leader.ID
		}
		for _, r := range s.Replicas {
			shard.Replicas = append(shard.Replicas, verify.Replica{ID: r.ID, Node: r.NodeName(), NodeID: r.NodeID})
		}
		shards = append(shards, shard)
	}
	for _, id := range c.only {
		if c.chosen == nil && !slices.ContainsFunc(shards, func(s verify.Shard) bool { return s.ID == uint64(id) }) {
			return nil, &exit.Error{Code: exit.NotFound, Err: fmt.Errorf("the cluster has no shard %d", id),
				Hint: "kvctl cluster shards lists the shards"}
		}
	}
	if len(shards) == 0 {
		return nil, kverr.New(kverr.NotInitialized, "the cluster has no shards yet")
	}
	if c.chosen == nil {
		c.chosen = shards
	}
	return shards, nil
}

// wants reports whether a shard was asked for, or has received slots from one that was.
func (c *VerifiedCluster) wants(shard verify.Shard) bool {
	return len(c.only) == 0 || slices.Contains(c.only, uint(shard.ID)) ||
		slices.ContainsFunc(c.chosen, func(s verify.Shard) bool { return s.From < shard.To && shard.From < s.To })
}

// NewVerifiedCluster prepares the verification of some shards, or of all if only is empty.
func NewVerifiedCluster(cluster *admin.Cluster, only []uint) *VerifiedCluster {
	c := &VerifiedCluster{cluster: cluster, only: only}
	c.Remote = cluster.Replicas(func(node string) string { return c.addresses[node] })
	return c
}
