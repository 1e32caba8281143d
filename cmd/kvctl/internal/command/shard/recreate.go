package shard

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cluster/views"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/clusterops"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/restore"
	"github.com/ringfort/ringfort/shardmap"
)

// recreateTimeout limits one request, which may have to wait for a running move.
const recreateTimeout = 3 * time.Minute

// recreateFlags are the arguments of kvctl shard recreate.
type recreateFlags struct {
	shard, minVersion uint64
	yes, discard      bool
	source            restore.SourceFlags
	limit             time.Duration
}

func (f recreateFlags) system() bool { return f.shard == uint64(shardmap.SystemShard) }

func recreateShardCommand(env *cmdenv.Env) *cobra.Command {
	var f recreateFlags
	cmd := &cobra.Command{
		Use:   "recreate SHARD",
		Short: "Replace a shard that has permanently lost all replicas",
		Long: `Replace a shard that has permanently lost all replicas. Without --yes, this is a dry run.

The slots of a data shard go to a new, empty shard with a new number. ALL KEYS OF THE LOST SHARD
ARE DISCARDED: if its nodes return, they set their copies aside. If you can bring back even one
replica, use kvctl shard recover instead. A cross-shard transaction may be left partly applied,
because the other shards keep their part of it.

With --from, the backup is verified first, and its keys in these slots are then restored, by
default with all recorded changes. The new shard serves no clients until that is complete. Repeat
the command to resume an interrupted restore, or end it with kvctl backup abandon-restore.

Shard 1, the system shard, holds no keys. It is rebuilt from the shard maps, users and roles that
the surviving nodes have stored. Do this before you recover or recreate other shards.

The lost nodes must be stopped, not merely disconnected. kvctl contacts them first, also in a dry
run, and refuses if one is running. See docs/operate/repair.md.

-o json prints shard, recreated, already_done, new_shard, from and to (slots; to is exclusive),
node, unreachable, warnings and restored_keys. Exit code 4 means that the shard has, or may have,
a usable replica, or that a node that was taken for lost is running.`,
		Example: `  kvctl shard recreate 2
  kvctl shard recreate 2 --from /backups --yes
  kvctl shard recreate 1 --yes`,
		Args: cmdline.Arguments("SHARD"),
		RunE: cmdline.OnShard(func(cmd *cobra.Command, shard uint64) error {
			f.shard = shard
			switch {
			case f.source.From == "" && f.source != restore.SourceFlags{}:
				return exit.Usagef("name the backup location with --from", "--id, --at and --key-file need --from")
			case f.source.From != "" && f.system():
				return exit.Usagef("omit --from", "the system shard is rebuilt from the surviving nodes, not from a backup")
			}
			f.limit = env.LongTimeoutOr(cmd, recreateTimeout)
			return recreateShard(cmd.Context(), env, f)
		}),
	}
	flags := cmd.Flags()
	flags.BoolVar(&f.yes, "yes", false, "recreate the shard and discard the data of its lost replicas")
	flags.BoolVar(&f.discard, "discard-replicas", false, "also discard surviving replicas that kvctl shard recover cannot use")
	flags.Uint64Var(&f.minVersion, "min-version", 0, "start above this version, if the clocks of the lost nodes were ahead")
	flags.StringVar(&f.source.From, "from", "", "backup location to restore the shard's keys from")
	cmdline.RefuseEmpty(flags, "from", "name a backup location, or omit --from for an empty shard")
	f.source.Register(cmd)
	return cmd
}

func recreateShard(ctx context.Context, env *cmdenv.Env, f recreateFlags) error {
	plan, err := askRecreate(ctx, env, f, nil, "")
	if err != nil {
		return err
	}
	var source *restore.LostShard
	if f.source.From != "" {
		source, err = restore.OpenLostShard(ctx, env, f.source, recreatedSlots(plan), plan.GetAlreadyDone())
		if err != nil {
			return err
		}
	}
	if lost := plan.GetUnreachable(); len(lost) > 0 {
		env.Out.Note("not reachable, and assumed to be stopped: %s", strings.Join(output.Strings(lost, (*kvv1.NodeInfo).GetName), ", "))
	}
	for _, warning := range plan.GetWarnings() {
		env.Out.Note("warning: %s", warning)
	}
	if !f.system() {
		env.Out.Note(tornTransactions)
	}
	if f.yes && !plan.GetAlreadyDone() {
		if plan, err = askRecreate(ctx, env, f, plan, source.Mark()); err != nil {
			return err
		}
	}
	text := describeRecreation(f, plan)
	var restored restores.Restored
	switch {
	case source == nil:
	case !f.yes:
		restore.NoteOmittedChanges(ctx, env.Out, source.Source)
		text += fmt.Sprintf("\nthe keys in these slots would be restored from %s", source)
	default:
		if restored, err = source.Restore(ctx, env); err != nil {
			return fmt.Errorf("%s, but %w", text, err)
		}
		text += fmt.Sprintf("\nrestored %d keys from %s", restored.Records, source)
	}
	err = env.Out.Result(output.Object{
		{"shard", f.shard}, {"recreated", plan.GetNewShard() != 0}, {"already_done", plan.GetAlreadyDone()}, {"new_shard", plan.GetNewShard()},
		{"from", plan.GetSlots().GetFrom()}, {"to", plan.GetSlots().GetTo()}, {"node", plan.GetNode().GetName()},
		{"unreachable", append([]string{}, output.Strings(plan.GetUnreachable(), (*kvv1.NodeInfo).GetName)...)},
		{"warnings", append([]string{}, plan.GetWarnings()...)}, {"restored_keys", restored.Records},
	}, text)
	if f.yes && f.system() {
		noteSystemState(ctx, env, plan.GetNode().GetAddress())
	}
	if f.yes {
		env.Out.Note("further replicas are added automatically; kvctl cluster status shows what remains to be repaired")
	} else {
		env.Out.Note("this was a dry run: add --yes to proceed")
	}
	return err
}

// askRecreate requests a dry run, or with the result of one, the recreation.
func askRecreate(ctx context.Context, env *cmdenv.Env, f recreateFlags, plan *adminv1.RecreateShardResponse, mark string) (answer *adminv1.RecreateShardResponse, err error) {
	ctx, cancel := context.WithTimeout(ctx, f.limit)
	defer cancel()
	call := func(to admin.Route) (*adminv1.RecreateShardResponse, error) {
		return admin.Call(ctx, env.Cluster.Guard(to, views.ReachesAll), admin.Conn.RecreateShard, &adminv1.RecreateShardRequest{
			Shard: f.shard, Confirm: plan != nil, DiscardReplicas: f.discard, MinVersion: f.minVersion, By: whoAmI(), Restoring: mark,
		})
	}
	switch {
	case !f.system():
		if err := clusterops.NeedSystemQuorum(ctx, env.Cluster); err != nil {
			return nil, err
		}
		return call(env.SystemLeader(f.limit))
	case plan == nil:
		answer, err = call(env.Cluster.Member())
	default:
		answer, err = call(env.Cluster.Node(plan.GetNode().GetAddress(), wire.MaybeSent))
	}
	return answer, err
}

func recreatedSlots(plan *adminv1.RecreateShardResponse) shardmap.Arc {
	return shardmap.Arc{From: shardmap.Slot(plan.GetSlots().GetFrom()), To: shardmap.Slot(plan.GetSlots().GetTo())}
}

func describeRecreation(f recreateFlags, plan *adminv1.RecreateShardResponse) string {
	lost, node := fmt.Sprintf("shard %d (slots %d-%d)", f.shard, plan.GetSlots().GetFrom(), plan.GetSlots().GetTo()-1), plan.GetNode().GetName()
	switch {
	case f.system() && f.yes:
		return "the system shard was rebuilt on " + node
	case f.system():
		return "the system shard would be rebuilt on " + node
	case plan.GetAlreadyDone():
		return fmt.Sprintf("%s has already been replaced by shard %d", lost, plan.GetNewShard())
	case f.yes:
		return fmt.Sprintf("%s was replaced by the new shard %d on %s", lost, plan.GetNewShard(), node)
	}
	return fmt.Sprintf("%s would be replaced by an empty shard on %s, and all its keys would be discarded", lost, node)
}
