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
	"github.com/ringfort/ringfort/internal/text/durations"
)

func leaseCommand(env *cmdenv.Env) *cobra.Command {
	req := new(adminv1.SetLeaseRequest)
	cmd := &cobra.Command{
		Use:   "lease DURATION",
		Short: "Make the primary stop without its backup location, for a safe failover",
		Long: `Give the primary a lease of 10s to 5m, or remove it with "off". A node then refuses clients when neither
it nor a peer has read the backup location for that long, and every promotion waits a little longer.
A failover then needs no --primary-is-stopped, but an outage of the location stops the primary.

Run it on the primary, while all nodes are up. Upgrade all standbys first. It needs the grant
permission and a continuous backup schedule.`,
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
