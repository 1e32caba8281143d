package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cluster/views"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/clusterops"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// upgradeStatus is what -o json prints.
type upgradeStatus struct {
	ClusterID string        `json:"cluster_id"`
	Level     uint32        `json:"level"`
	Newest    uint32        `json:"newest_level"` // that any node knows
	Finished  bool          `json:"finished"`
	Off       []string      `json:"off"`
	Nodes     []upgradeNode `json:"nodes"`
}

type upgradeNode struct {
	health.NodeRef
	Version string `json:"version"`
	Newest  uint32 `json:"newest_level"` // that it knows; 0 when it does not answer
	Stored  uint32 `json:"stored_level"` // builds that do not know it refuse its data
	Problem string `json:"problem"`      // why the upgrade cannot be finished yet
}

func clusterUpgradeCommand(env *cmdenv.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "upgrade",
		Short: "Show the progress of a rolling upgrade, or finish it",
		Long: `Show the version that each node runs, the features that stay disabled until the upgrade is
finished, and what prevents finishing it.

The cluster version determines the features in use. While nodes run two different releases, the
cluster uses only the features that both support, and any node can be rolled back to the older one.

-o json prints cluster_id, level (the cluster version), newest_level (the highest that any node
supports), finished, off (the disabled features) and nodes. Each node has name, id, address, version,
newest_level, stored_level and problem.`,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			env.Cluster.AnyVersion = true
			status, err := askUpgrade(cmd.Context(), env)
			if err != nil {
				return err
			}
			return printUpgrade(env.Out, status)
		},
	}
	cmd.AddCommand(finishUpgradeCommand(env))
	return cmd
}

func finishUpgradeCommand(env *cmdenv.Env) *cobra.Command {
	var without []string
	cmd := &cobra.Command{
		Use:   "finish",
		Short: "Finish an upgrade and enable the new version's features",
		Long: `Finish an upgrade after all nodes run the new version. This raises the cluster version to
the highest that all nodes support. It cannot be undone: the older version then refuses to open
the nodes' data and cannot join the cluster. If the upgrade is already finished, nothing changes.

Use --without to skip a node that is permanently lost, and remove it afterwards with kvctl node
remove. kvctl contacts that node first, and exits with 4 if it is running.

The command prints the new cluster version. -o json prints it as level, and the previous one as was.
Exit code 4 means that a node is unreachable or runs an older version; the message lists all such nodes.`,
		Example: `  kvctl cluster upgrade
  kvctl cluster upgrade finish`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			env.Cluster.AnyVersion = true
			return finishUpgrade(cmd.Context(), env, without)
		},
	}
	cmd.Flags().StringSliceVar(&without, "without", nil, "permanently lost node to skip, by name, id or address; may be repeated")
	return cmd
}

func finishUpgrade(ctx context.Context, env *cmdenv.Env, without []string) error {
	var gone []string
	if len(without) > 0 {
		status, err := env.Cluster.Status(ctx)
		if err != nil {
			return err
		}
		for _, named := range without {
			node, err := clusterops.FindNode(status.Nodes, named)
			if err != nil {
				return err
			}
			gone = append(gone, node.ID)
		}
	}
	leader := env.SystemLeader(env.Timeout)
	if len(gone) > 0 {
		leader = env.Cluster.Guard(leader, views.Skipped(gone))
	}
	done, err := admin.Call(ctx, leader, admin.Conn.FinishUpgrade, &adminv1.FinishUpgradeRequest{Without: gone})
	// An older leader of the system shard finds nothing to do.
	if err == nil && done.GetLevel() == done.GetWas() {
		status, err := askUpgrade(ctx, env)
		if err != nil {
			return err
		}
		if status.Newest > done.GetLevel() {
			return kverr.New(kverr.Conflict, "the cluster version stays %d, because not all nodes support a higher one: %s", status.Level, status.waiting())
		}
		if err := feature.RequireOldest(int(done.GetLevel())); err != nil {
			return err
		}
	}
	if err != nil {
		return err
	}
	if err := awaitStored(ctx, env, done.GetLevel(), gone); err != nil {
		return err
	}
	text := "the upgrade is finished: the cluster version is %d, and older releases can no longer open the data"
	if done.GetLevel() == done.GetWas() {
		text = "the upgrade was already finished: the cluster version is %d"
	}
	return env.Out.Result(output.Object{{"level", done.GetLevel()}, {"was", done.GetWas()}}, fmt.Sprintf(text, done.GetLevel()))
}

// awaitStored waits until the nodes have written down the level, and names those that
// have not when the time is over.
func awaitStored(ctx context.Context, env *cmdenv.Env, level uint32, without []string) error {
	for deadline := time.Now().Add(min(clusterops.MaxSettle, env.Timeout)); ; {
		status, err := askUpgrade(ctx, env)
		if err != nil {
			return fmt.Errorf("the upgrade is finished, but kvctl could not confirm that all nodes have stored the new cluster version: %w", err)
		}
		var late []string
		for _, n := range status.Nodes {
			if n.Stored < level && !slices.Contains(without, n.ID) {
				late = append(late, n.Label())
			}
		}
		if len(late) == 0 {
			return nil
		}
		if time.Now().After(deadline) {
			env.Out.Note("warning: %s has not stored the new cluster version yet: do not start an older release there", strings.Join(late, ", "))
			return nil
		}
		if err := clock.Sleep(ctx, clusterops.SettlePause); err != nil {
			return err
		}
	}
}

func askUpgrade(ctx context.Context, env *cmdenv.Env) (*upgradeStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, env.Timeout)
	defer cancel()
	view, err := env.Cluster.Member().View(ctx)
	if err != nil {
		return nil, err
	}
	return upgradeOf(env.Cluster.Network().Combine(ctx, view)), nil
}

func upgradeOf(answer *adminv1.ClusterStatusResponse) *upgradeStatus {
	s := &upgradeStatus{ClusterID: answer.GetClusterId(), Level: max(answer.GetLevel(), shardmap.FirstLevel), Off: []string{}, Nodes: []upgradeNode{}}
	byID := health.RefsByID(answer.GetNodes())
	s.Newest = s.Level
	for _, n := range answer.GetNodes() {
		s.Newest = max(s.Newest, n.GetNewestLevel())
	}
	for _, n := range answer.GetNodes() {
		node := upgradeNode{NodeRef: byID[n.GetNode().GetId()], Version: n.GetVersion()}
		if n.GetReachable() {
			node.Newest, node.Stored = max(n.GetNewestLevel(), shardmap.FirstLevel), max(n.GetStoredLevel(), shardmap.FirstLevel)
		}
		switch {
		case !n.GetReachable():
			node.Problem = "does not answer"
		case node.Newest < s.Newest:
			node.Problem = "runs an older build"
		}
		s.Nodes = append(s.Nodes, node)
	}
	for level := s.Level + 1; level <= s.Newest; level++ {
		for _, f := range feature.AddedAt(int(level)) {
			s.Off = append(s.Off, f.Name)
		}
	}
	s.Finished = s.Level == s.Newest
	return s
}

// waiting is what keeps the upgrade from being finished, empty for nothing.
func (s *upgradeStatus) waiting() string {
	var all []string
	for _, n := range s.Nodes {
		if n.Problem != "" {
			all = append(all, n.Label()+" "+n.Problem)
		}
	}
	return strings.Join(all, ", ")
}

// wayForward advises on a cluster that is too old. A node that knows a version beyond OldestLevel migrates it.
func (s *upgradeStatus) wayForward() string {
	if s.Newest > shardmap.OldestLevel {
		return "It is being migrated. If that does not end, start all nodes with this release, and see their logs."
	}
	return "To upgrade it, " + feature.WaysForward + " (docs/operate/upgrade.md#older-clusters)."
}

func printUpgrade(out *output.Printer, s *upgradeStatus) error {
	if out.WantsJSON() {
		return out.JSON(s)
	}
	var rows []string
	for _, n := range s.Nodes {
		rows = append(rows, output.Fields(n.Label(), cmp.Or(n.Version, "-"), levelCell(n.Newest), n.Problem))
	}
	if err := out.Table("NODE\tVERSION\tKNOWS CLUSTER VERSION\tNOTE", rows); err != nil {
		return err
	}
	if s.Level < shardmap.OldestLevel {
		return out.Println(fmt.Sprintf("\nThe cluster version is %d, but this release needs %d.\n%s", s.Level, shardmap.OldestLevel, s.wayForward()))
	}
	if s.Finished {
		return out.Println(fmt.Sprintf("\nThe cluster version is %d, the highest that the nodes support: no upgrade is in progress.", s.Level))
	}
	next := "All nodes are ready. To finish the upgrade, which cannot be undone, run: kvctl cluster upgrade finish"
	if waiting := s.waiting(); waiting != "" {
		next = "The upgrade cannot be finished yet: " + waiting + "."
	}
	return out.Println(fmt.Sprintf("\nThe cluster version is %d. Disabled until cluster version %d: %s.\n%s", s.Level, s.Newest, strings.Join(s.Off, ", "), next))
}

func levelCell(level uint32) string {
	if level == 0 {
		return "-"
	}
	return fmt.Sprint(level)
}
