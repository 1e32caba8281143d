package standby

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/durations"
)

func leaseCommand(env *cmdenv.Env) *cobra.Command {
	req := new(adminv1.SetLeaseRequest)
	cmd := &cobra.Command{
		Use:   "lease DURATION",
		Short: "Prefer an outage of the primary to two primaries",
		Long: `Give the primary a lease of 10s to 5m, or remove it with "off". A node then refuses clients when neither
it nor a peer has read the backup location for that long, and every promotion waits a little longer.
Two sites thus never admit requests at once, but an outage of the location stops the primary.

Run it on the primary, while all nodes are up. Upgrade all standbys first. It needs the grant
permission, a continuous backup schedule and cluster version 8.`,
		Example: `  kvctl standby lease 30s
  kvctl standby lease off`,
		Args: cmdline.Arguments("DURATION"),
		RunE: func(cmd *cobra.Command, args []string) error {
			length, err := parseLease(args[0])
			if err != nil {
				return err
			}
			if req.Force && length != 0 {
				return exit.Usagef("", "--force can only turn the lease off")
			}
			req.LengthUs = length.Microseconds()
			if _, err := change(cmd.Context(), env, admin.Conn.SetLease, req); err != nil {
				return err
			}
			if req.Force {
				env.Out.Note("warning: a standby may still rely on the lease, so its promotion can leave two primaries; if the location returns, repeat the command without --force")
			}
			wait := backup.Lease{Length: length}.Wait()
			text := fmt.Sprintf("the primary stops serving after %v without its backup location, and a promotion waits %v", length, wait)
			if length == 0 {
				text = "the primary has no lease, and keeps serving without its backup location"
			}
			return env.Out.Result(output.Object{{"lease_s", length.Seconds()}, {"promotion_wait_s", wait.Seconds()}}, text)
		},
	}
	cmd.Flags().BoolVar(&req.Force, "force", false, "turn the lease off although the location is unreachable; this can leave two primaries")
	return cmd
}

func parseLease(text string) (time.Duration, error) {
	if text == "off" {
		return 0, nil
	}
	length, err := durations.Parse(text)
	if err != nil || length < backup.MinLease || length > backup.MaxLease {
		return 0, exit.Usagef("", `the lease must be "off" or a duration between %v and %v, not %q`, backup.MinLease, backup.MaxLease, text)
	}
	return length, nil
}

func confirmFencedCommand(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "confirm-fenced",
		Short: "Tell a promoted standby that the old primary is stopped for good",
		Long: `End the warning old_primary_unfenced on a promoted standby. Run it after you have made sure that the old
primary cannot serve applications again. The command does nothing to that cluster.

It needs the grant permission.`,
		Example: `  kvctl standby confirm-fenced`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			before, _ := status(cmd.Context(), env) // it only chooses the wording
			s, err := change(cmd.Context(), env, admin.Conn.ConfirmFenced, new(adminv1.ConfirmFencedRequest))
			if err != nil {
				return err
			}
			text := fmt.Sprintf("recorded that the old primary, cluster %s, is stopped for good", s.Source)
			if before != nil && before.Fenced {
				text = fmt.Sprintf("nothing was left to confirm: the old primary, cluster %s, was already known to be stopped", s.Source)
			}
			return env.Out.Result(s, text)
		},
	}
}
