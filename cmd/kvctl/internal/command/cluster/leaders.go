package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/clusterops"
	"github.com/ringfort/ringfort/internal/kverr"
)

// balanceRounds bounds how often the cluster is looked at again after moves: it
// may have changed meanwhile.
const balanceRounds = 3

func balanceLeadersCommand(env *cmdenv.Env) *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use:        "balance-leaders",
		SuggestFor: []string{"rebalance", "balance", "spread-leaders"},
		Short:      "Rebalance shard leaders evenly across the nodes",
		Long: `Rebalance shard leaders across the reachable nodes that have disk space, so that the numbers of
shards they lead differ by at most one, where replica placement allows. After restarts, one node
may lead most shards.

The command makes as few leadership transfers as possible, one at a time. Each delays the shard's
clients by a few milliseconds, and no write is lost. Shards without a leader are skipped. Nodes
that are low on disk space are reported and skipped; they transfer their leaderships automatically
as long as a majority has space.

The command prints each transfer and the resulting number of leaders per node. -o json prints
dry_run, moves (shard, from, to) and leaders (name, id, address, leaders), which is null if the
result is unknown. -o raw prints one tab-separated line per transfer: shard, from, to.

If a transfer fails, the others continue, and the exit code is that of the failure. Exit code 5
means that the leaders are not balanced yet, or that a shard has lost its leader. Completed
transfers are always printed; run the command again to finish.`,
		Example: `  kvctl cluster balance-leaders --dry-run
  kvctl cluster balance-leaders`,
		Annotations: map[string]string{cmdline.Outputs: cmdline.AllOutputs},
		RunE:        func(cmd *cobra.Command, _ []string) error { return balanceLeaders(cmd.Context(), env, dryRun) },
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "print the planned transfers without making them")
	return cmd
}

func moveLeaderCommand(env *cmdenv.Env) *cobra.Command {
	var to string
	cmd := &cobra.Command{
		Use:        "move-leader SHARD",
		SuggestFor: []string{"transfer-leader", "step-down", "stepdown"},
		Short:      "Transfer the leadership of a shard to another node",
		Long: `Transfer the leadership of a shard to the node given by --to, which must hold a voting replica of
the shard. Without --to, any replica that is ready and has disk space takes over. The transfer
delays the shard's clients by a few milliseconds.

The command prints the old and the new leader. -o json prints shard, from, to and moved, which is
false if the node was already the leader.

Exit code 3 means that the shard or node does not exist. Exit code 5 means that the shard has no
leader, that no replica took over, or that a node other than --to did.`,
		Example: `  kvctl cluster move-leader 3 --to n2
  kvctl cluster move-leader 3`,
		Args: cmdline.Arguments("SHARD"),
		RunE: cmdline.OnShard(func(cmd *cobra.Command, shard uint64) error {
			return moveLeader(cmd.Context(), env, shard, to)
		}),
	}
	cmd.Flags().StringVar(&to, "to", "", "new leader, by name, id or address (default any eligible node)")
	return cmd
}

// handOver asks a shard's leader to hand it over; to is a node's id, or empty.
func handOver(ctx context.Context, env *cmdenv.Env, shard uint64, leader health.NodeRef, to string) error {
	route := env.Cluster.Node(leader.Address, wire.MaybeSent).Within(env.Timeout)
	request := &adminv1.TransferLeaderRequest{Shard: shard, ToNode: to}
	_, err := admin.Call(ctx, route, admin.Conn.TransferLeader, request)
	if err != nil {
		return fmt.Errorf("shard %d, led by %s: %w", shard, leader.Label(), err)
	}
	return nil
}

func balanceLeaders(ctx context.Context, env *cmdenv.Env, dryRun bool) error {
	status, err := env.Cluster.Status(ctx)
	if err != nil {
		return err
	}
	for _, s := range status.Shards {
		if s.Leader == nil {
			env.Out.Note("warning: shard %d has no leader and is skipped", s.ID)
		}
	}
	for _, out := range leftOut(status) {
		env.Out.Note("warning: %s", out)
	}
	moves, counts := planLeaders(status)
	if dryRun {
		return printBalance(env.Out, true, false, moves, counts)
	}
	had, done, tried := status, []leaderMove(nil), len(moves) > 0
	var failures error
	for round := 0; len(moves) > 0 && round < balanceRounds; round++ {
		failures = nil
		var moved []leaderMove
		for _, m := range moves {
			if err := handOver(ctx, env, m.Shard, m.From, m.To.ID); err != nil {
				failures = errors.Join(failures, err)
			} else {
				moved = append(moved, m)
			}
			if ctx.Err() != nil {
				break
			}
		}
		done = append(done, moved...)
		if status, err = clusterops.AwaitStatus(ctx, env, func(s *health.Report) bool { return ledBy(s, moved) }); err != nil {
			err = fmt.Errorf("cannot determine the current leaders: %w", err)
			return errors.Join(printBalance(env.Out, false, true, done, nil), failures, err)
		}
		moves, _ = planLeaders(status)
	}
	if len(moves) == 0 {
		failures = nil // somebody else, or a later round, did what had failed
	}
	err = unbalanced(had, status, moves)
	return errors.Join(printBalance(env.Out, false, tried, lasting(done, status), leadersNow(status)), failures, err)
}

// lasting leaves out handovers of shards that are led as before, and of those that were
// handed over again all but the last.
func lasting(done []leaderMove, now *health.Report) []leaderMove {
	var list []leaderMove
	for i, m := range done {
		s := now.Shard(m.Shard)
		again := slices.ContainsFunc(done[i+1:], func(later leaderMove) bool { return later.Shard == m.Shard })
		if again || s != nil && s.Leader != nil && s.Leader.ID == m.From.ID {
			continue
		}
		list = append(list, m)
	}
	return list
}

// unbalanced says what is left to do after the leaders were balanced: a shard without a
// leader, where it had one, and handovers that did not last.
func unbalanced(had, now *health.Report, left []leaderMove) error {
	var errs []error
	for i := range had.Shards {
		shard := &had.Shards[i]
		if s := now.Shard(shard.ID); shard.Leader != nil && (s == nil || s.Leader == nil) {
			errs = append(errs, kverr.New(kverr.Unavailable, "shard %d has lost its leader, which was %s", shard.ID, shard.Leader.Label()))
		}
	}
	if len(left) > 0 {
		errs = append(errs, kverr.New(kverr.Unavailable, "the leaders are not balanced yet: %d leadership transfers remain", len(left)))
	}
	return errors.Join(errs...)
}

// ledBy reports whether the shards are led by where they were moved to.
func ledBy(s *health.Report, moves []leaderMove) bool {
	for _, m := range moves {
		for _, shard := range s.Shards {
			if shard.ID == m.Shard && (!shard.Ready || shard.Leader == nil || shard.Leader.ID != m.To.ID) {
				return false
			}
		}
	}
	return true
}

// printBalance prints handovers, and how many shards each node leads; counts is nil
// where nobody knows, and tried says that there was something to hand over.
func printBalance(out *output.Printer, dryRun, tried bool, moves []leaderMove, counts []leaderCount) error {
	switch out.Format {
	case "json":
		list, leaders := []output.Object{}, any(nil)
		for _, m := range moves {
			list = append(list, output.Object{{"shard", m.Shard}, {"from", m.From.Name}, {"to", m.To.Name}})
		}
		if counts != nil {
			all := []output.Object{}
			for _, c := range counts {
				all = append(all, output.Object{{"name", c.Name}, {"id", c.ID}, {"address", c.Address}, {"leaders", c.Leaders}})
			}
			leaders = all
		}
		return out.JSON(output.Object{{"dry_run", dryRun}, {"moves", list}, {"leaders", leaders}})
	case "raw":
		for _, m := range moves {
			fmt.Fprintln(out.Stdout, output.Fields(m.Shard, m.From.Name, m.To.Name))
		}
		return nil
	}
	verb := "leadership transferred"
	if dryRun {
		verb = "leadership would be transferred"
	}
	for _, m := range moves {
		fmt.Fprintf(out.Stdout, "shard %d: %s from %s to %s\n", m.Shard, verb, m.From.Label(), m.To.Label())
	}
	if len(moves) == 0 {
		word := "no leadership transfer is needed"
		if tried {
			word = "no leadership was transferred"
		}
		fmt.Fprintln(out.Stdout, word)
	}
	if counts == nil {
		return nil
	}
	led := output.Strings(counts, func(c leaderCount) string { return fmt.Sprintf("%s %d", c.Label(), c.Leaders) })
	return out.Println("leaders: " + strings.Join(led, ", "))
}

// moveLeader looks at the cluster again if the leadership has moved since its last look, as it does
// while the controller balances the leaders.
func moveLeader(ctx context.Context, env *cmdenv.Env, id uint64, named string) error {
	err := moveCurrentLeader(ctx, env, id, named)
	for round := 1; round < balanceRounds && errors.Is(err, kverr.NotLeader); round++ {
		err = moveCurrentLeader(ctx, env, id, named)
	}
	return err
}

func moveCurrentLeader(ctx context.Context, env *cmdenv.Env, id uint64, named string) error {
	status, err := env.Cluster.Status(ctx)
	if err != nil {
		return err
	}
	var to health.Node
	if named != "" {
		if to, err = clusterops.FindNode(status.Nodes, named); err != nil {
			return err
		}
	}
	shard := status.Shard(id)
	switch {
	case shard == nil:
		return &exit.Error{Code: exit.NotFound, Err: fmt.Errorf("the cluster has no shard %d", id), Hint: "kvctl cluster shards lists the shards"}
	case to.Cordoned():
		return kverr.New(kverr.Conflict, "%s is cordoned, so the leadership would move away again: choose another node, or run kvctl node uncordon", to.Label())
	case shard.Leader == nil:
		return kverr.New(kverr.Unavailable, "shard %d currently has no leader", id)
	case to.Slow != "":
		env.Out.Note("warning: %s is marked as slow, so the leadership will move away again unless you run kvctl settings set avoid-slow-nodes off", to.Label())
	}
	if named == "" {
		for _, out := range leftOut(status) {
			env.Out.Note("%s", out)
		}
	}
	from, moved := *shard.Leader, named == "" || to.ID != shard.Leader.ID
	if moved {
		if err := handOver(ctx, env, id, from, to.ID); err != nil {
			return err
		}
		if to.NodeRef, err = leaderAfter(ctx, env, id, from, to.NodeRef); err != nil {
			return err
		}
	}
	text := fmt.Sprintf("shard %d: leadership transferred from %s to %s", id, from.Label(), to.Label())
	if !moved {
		text = fmt.Sprintf("shard %d: %s is already the leader", id, to.Label())
	}
	return env.Out.Result(output.Object{{"shard", id}, {"moved", moved}, {"from", from.Name}, {"to", to.Name}}, text)
}

// leaderAfter waits until the cluster knows who leads after from has handed over: to,
// unless that is nobody.
func leaderAfter(ctx context.Context, env *cmdenv.Env, id uint64, from, to health.NodeRef) (health.NodeRef, error) {
	var now *health.NodeRef
	_, err := clusterops.AwaitStatus(ctx, env, func(status *health.Report) bool {
		now = nil
		if s := status.Shard(id); s != nil {
			now = s.Leader
		}
		return now != nil && now.ID != from.ID && (to.ID == "" || now.ID == to.ID)
	})
	switch {
	case err != nil:
		return health.NodeRef{}, fmt.Errorf("shard %d: %s started a leadership transfer, but the current leader could not be determined: %w", id, from.Label(), err)
	case now == nil:
		return health.NodeRef{}, kverr.New(kverr.Unavailable, "shard %d: %s started a leadership transfer, but no new leader is known yet", id, from.Label())
	case now.ID == from.ID:
		return health.NodeRef{}, kverr.New(kverr.Unavailable, "shard %d: %s started a leadership transfer, but is still the leader or was re-elected", id, from.Label())
	case to.ID != "" && now.ID != to.ID:
		return health.NodeRef{}, kverr.New(kverr.Unavailable, "shard %d: %s started a leadership transfer, but the new leader is %s, not %s",
			id, from.Label(), now.Label(), to.Label())
	}
	return *now, nil
}
