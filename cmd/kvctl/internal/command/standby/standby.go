package standby

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
)

// changeTimeout allows a promotion to apply a backlog, and Follow to check a large backup.
const changeTimeout = 10 * time.Minute

// stalledAfter ends the wait for a standby that is behind and gets no further.
const stalledAfter = time.Minute

// Command returns kvctl standby.
func Command(env *cmdenv.Env) *cobra.Command {
	return cmdline.Parent(&cobra.Command{Use: "standby", Short: "Keep a second cluster ready for disaster recovery, and fail over to it"},
		followCommand(env), reloadCommand(env), statusCommand(env), promoteCommand(env), demoteCommand(env), leaseCommand(env))
}

func followCommand(env *cmdenv.Env) *cobra.Command {
	req, wait := new(adminv1.FollowRequest), false
	cmd := &cobra.Command{
		Use:   "follow --from LOCATION",
		Short: "Make a new cluster the standby of a backup location",
		Long: `Make a new, empty cluster the standby of the cluster whose continuous schedule writes to LOCATION.
The standby loads the newest backup and keeps applying the recorded changes, also after this command
has ended. It takes over the primary's users and roles, and refuses clients until it is promoted.

LOCATION is s3://BUCKET/PATH, or the absolute path of a directory that all nodes share. The nodes take
credentials from their own environment, and private keys from the file in RINGFORT_BACKUP_KEY_FILE.
The command warns if the standby cannot make the conditional writes that decide a promotion, or if
the primary does not see them, as with a one-way copy of its location.

It needs the grant permission.`,
		Example: `  kvctl standby follow --from s3://backups/shop --wait`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := backup.CheckScheduleLocation(req.Location); err != nil {
				return exit.Usagef("", "--from: %w", err)
			}
			return startLoading(cmd.Context(), env, admin.Conn.Follow, req, wait)
		},
	}
	cmd.Flags().StringVar(&req.Location, "from", "", "the primary's backup location: a directory or s3://BUCKET/PATH")
	cmdline.RefuseEmpty(cmd.Flags(), "from", "specify a directory or s3://BUCKET/PATH")
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until the backup is loaded and the standby has caught up")
	return cmd
}

func reloadCommand(env *cmdenv.Env) *cobra.Command {
	req, wait, yes := new(adminv1.FollowRequest), false, false
	cmd := &cobra.Command{
		Use:   "reload --yes",
		Short: "Replace the data of a standby with the newest backup",
		Long: `Delete the data of a standby, load the newest backup, and follow the changes again. Use it after a gap
in the recording or a repair of the standby, or with --from to follow another location.

Nothing is deleted unless the backup is complete and its recording continues. The standby cannot be
promoted until the backup is loaded. It needs the grant permission.`,
		Example: `  kvctl standby reload --yes --wait`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !yes {
				return exit.Usagef("pass --yes to confirm", "a reload deletes the data of the standby, which cannot be promoted until it is loaded again")
			}
			if err := backup.CheckScheduleLocation(req.Location); err != nil && req.Location != "" {
				return exit.Usagef("", "--from: %w", err)
			}
			return startLoading(cmd.Context(), env, admin.Conn.Reload, req, wait)
		},
	}
	cmd.Flags().StringVar(&req.Location, "from", "", "the primary's backup location (default the current one)")
	cmdline.RefuseEmpty(cmd.Flags(), "from", "omit --from to keep the location")
	cmd.Flags().BoolVar(&yes, "yes", false, "confirm the deletion")
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until the backup is loaded and the standby has caught up")
	return cmd
}

func startLoading(ctx context.Context, env *cmdenv.Env, method admin.Method[*adminv1.FollowRequest, *adminv1.StandbyStatus], req *adminv1.FollowRequest, wait bool) error {
	s, err := change(ctx, env, method, req)
	if err == nil && wait {
		s, err = awaitFollowing(ctx, env)
	}
	if err != nil {
		return err
	}
	return show(env, s)
}

func awaitFollowing(ctx context.Context, env *cmdenv.Env) (*health.Standby, error) {
	if limit := env.TimeoutOr(0); limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}
	var reached, advanced time.Time
	for shown := uint32(0); clock.Sleep(ctx, time.Second) == nil; {
		s, err := status(ctx, env)
		switch {
		case err != nil:
			return nil, err
		case s.State == "stopped":
			return nil, unhealthy(s)
		case s.State == "primary":
			return nil, kverr.New(kverr.Conflict, "the cluster has not become a standby, because a client has written to it meanwhile")
		case len(s.Problems) == 0:
			return s, nil
		case s.State == "following" && s.CompleteUntil.After(reached):
			reached, advanced = s.CompleteUntil, time.Now()
		case s.State == "following" && time.Since(advanced) > stalledAfter:
			return nil, unhealthy(s)
		case s.LoadedPercent >= shown+10:
			shown = s.LoadedPercent
			env.Out.Note("loaded %d %% of the backup", shown)
		}
	}
	env.Out.Note("the standby continues by itself; see kvctl standby status")
	return nil, context.Cause(ctx)
}

func statusCommand(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "status",
		Short: "Show the role of a cluster, and the lag of a standby",
		Long: `Show the role of a cluster. For a standby, show its lag and the time until which its data is complete.
The exit code is 9 unless the cluster is a primary that serves clients, or a standby that has caught up.`,
		Example: `  kvctl standby status`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			s, err := status(cmd.Context(), env)
			if err != nil {
				return err
			}
			return cmp.Or(show(env, s), unhealthy(s))
		},
	}
}

func promoteCommand(env *cmdenv.Env) *cobra.Command {
	req, lossless := new(adminv1.PromoteRequest), false
	cmd := &cobra.Command{
		Use:   "promote",
		Short: "Turn a standby into the primary",
		Long: `Apply the rest of the recording, open the standby to clients, and print the time until which its data
is complete. This cannot be undone.

The promotion needs to know that the old primary has stopped, and is otherwise refused with exit code 4.
It knows that if the primary has acknowledged it, as after a demotion, or if the primary has a lease,
whose end the promotion waits for. A lost primary without a lease looks like a running one that cannot
reach the backup location. Make sure that all its nodes are stopped and stay so, and pass
--primary-is-stopped. If that is not true, both sites accept writes.

The promotion is also refused if the primary shows that it is running, or if its recording was ended or
cannot be read to the end. --force then gives up the writes that the standby lacks. It tells a running
primary to stop, and waits for the acknowledgment.

For a planned switch, run kvctl standby demote on the primary, and then pass --lossless. It changes
nothing unless the standby has every write.

It needs the grant permission.`,
		Example: `  kvctl standby promote
  kvctl standby promote --primary-is-stopped
  kvctl standby promote --lossless
  kvctl standby promote --rehearsal`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			s, err := promote(cmd.Context(), env, req, lossless)
			if unanswered(err) {
				env.Out.Note("the promotion may continue by itself, and make this cluster the primary; see kvctl standby status")
			}
			if err != nil {
				return err
			}
			if !s.Rehearsal {
				defer env.Out.Note("next, move the applications here, and run kvctl backup schedule set with a new location")
			}
			return show(env, s)
		},
	}
	cmd.Flags().BoolVar(&lossless, "lossless", false, "promote only if the standby has every write of a demoted primary")
	cmd.Flags().BoolVar(&req.Rehearsal, "rehearsal", false, "leave the primary and its location alone; this cluster still stops following")
	cmd.Flags().BoolVar(&req.Force, "force", false, "stop a running primary, and promote although the recording cannot be read to its end")
	cmd.Flags().BoolVar(&req.PrimaryIsStopped, "primary-is-stopped", false, "state that all nodes of the primary are stopped and stay so; no lease is waited for")
	cmd.Flags().BoolVar(&req.AllowInconsistent, "allow-inconsistent", false, "like --force, but even if the data may have partial transactions or lack keys")
	return cmd
}

func promote(ctx context.Context, env *cmdenv.Env, req *adminv1.PromoteRequest, lossless bool) (*health.Standby, error) {
	switch {
	case !lossless:
		return change(ctx, env, admin.Conn.Promote, req)
	case req.PrimaryIsStopped:
		return nil, exit.Usagef("", "--lossless cannot be combined with --primary-is-stopped")
	case req.Force || req.AllowInconsistent || req.Rehearsal:
		return nil, exit.Usagef("", "--lossless cannot be combined with --force, --allow-inconsistent or --rehearsal")
	}
	return change(ctx, env, admin.Conn.PromoteLossless, new(adminv1.PromoteLosslessRequest))
}

// unanswered reports whether kvctl has stopped waiting for a request that the cluster may have accepted.
func unanswered(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) ||
		errors.Is(err, kverr.Deadline) || errors.Is(err, kverr.OutcomeUnknown)
}

func demoteCommand(env *cmdenv.Env) *cobra.Command {
	req := new(adminv1.DemoteRequest)
	cmd := &cobra.Command{
		Use:   "demote",
		Short: "Close the primary to clients for a planned switch",
		Long: `Make the primary refuse all clients, and wait until its last write is in the backup location.
Promoting the standby then loses nothing. Check kvctl standby status on the standby first, because
no cluster serves clients until it is promoted, or until you cancel the demotion. The command is
refused while a range delete is running, because the standby would not continue it.

It needs the grant permission.`,
		Example: `  kvctl standby demote
  kvctl standby demote --cancel`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if req.Force && !req.Cancel {
				return exit.Usagef("", "--force needs --cancel")
			}
			s, err := change(cmd.Context(), env, admin.Conn.Demote, req)
			if err != nil {
				return err
			}
			if req.Cancel {
				return env.Out.Result(s, "the cluster is the primary, and serves clients")
			}
			return env.Out.Result(s, "the cluster refuses clients, and all its writes are recorded; now run kvctl standby promote on the standby, "+
				"with --lossless, unless its status warns about the location")
		},
	}
	cmd.Flags().BoolVar(&req.Cancel, "cancel", false, "serve clients again, unless the standby has been promoted")
	cmd.Flags().BoolVar(&req.Force, "force", false, "with --cancel, reopen after a wait even if the location cannot confirm that")
	return cmd
}

func change[R any](ctx context.Context, env *cmdenv.Env, method admin.Method[R, *adminv1.StandbyStatus], req R) (*health.Standby, error) {
	done, err := admin.Call(ctx, env.SystemLeader(env.TimeoutOr(changeTimeout)), method, req)
	return health.StandbyOf(done), err
}

func status(ctx context.Context, env *cmdenv.Env) (*health.Standby, error) {
	report, err := env.Cluster.Status(ctx)
	if err != nil {
		return nil, err
	}
	if len(report.Shards) == 0 {
		return nil, kverr.New(kverr.Unavailable, "no endpoint belongs to a formed cluster: see kvctl cluster status")
	}
	return report.Role(), nil
}

func show(env *cmdenv.Env, s *health.Standby) error {
	for _, caveat := range s.Caveats {
		env.Out.Note("warning: %s", caveat)
	}
	return env.Out.Result(s, s.String())
}

func unhealthy(s *health.Standby) error {
	if len(s.Problems) == 0 {
		return nil
	}
	return &exit.Error{Code: exit.Unhealthy, Err: errors.New(s.Problems[0].What), Hint: s.Problems[0].Hint}
}
