package namespace

import (
	"fmt"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

type limitFlags struct {
	quota, revisions int64
	period           time.Duration
}

func (f *limitFlags) register(cmd *cobra.Command) {
	cmd.Flags().Int64Var(&f.quota, "quota", 0, "refuse additions from this size on, such as 8GiB; 0 for no quota")
	cmdline.AcceptSize(cmd.Flags(), "quota")
	cmd.Flags().Int64Var(&f.revisions, "retain-revisions", 0, "compact all but this `number` of revisions; 0 for no such limit")
	cmdline.DurationVar(cmd.Flags(), &f.period, "retain-for", 0, "compact the revisions that are older than this; 0 for no such limit")
}

// given returns the limits whose flags are on the command line.
func (f *limitFlags) given(cmd *cobra.Command) (*adminv1.NamespaceLimits, error) {
	if min(f.quota, f.revisions, int64(f.period)) < 0 {
		return nil, exit.Usagef("use 0 for no limit", "--quota, --retain-revisions and --retain-for cannot be negative")
	}
	if f.period > 0 && f.period < time.Second {
		return nil, exit.Usagef("use 0 for no limit", "--retain-for must be at least 1s")
	}
	limits := &adminv1.NamespaceLimits{}
	if cmd.Flags().Changed("quota") {
		limits.MaxBytes = new(f.quota)
	}
	if cmd.Flags().Changed("retain-revisions") {
		limits.RetainRevisions = new(f.revisions)
	}
	if cmd.Flags().Changed("retain-for") {
		limits.RetainForUs = new(f.period.Microseconds())
	}
	return limits, nil
}

func limitsText(l *adminv1.NamespaceLimits) string {
	return fmt.Sprintf("quota: %s, retention: %s", quotaText(l), retentionText(l))
}

func quotaText(l *adminv1.NamespaceLimits) string {
	if l.GetMaxBytes() == 0 {
		return "none"
	}
	return humanize.IBytes(uint64(l.GetMaxBytes()))
}

func retentionText(l *adminv1.NamespaceLimits) string {
	var parts []string
	if n := l.GetRetainRevisions(); n > 0 {
		parts = append(parts, fmt.Sprintf("%d revisions", n))
	}
	if period := retainFor(l); period > 0 {
		parts = append(parts, period.String())
	}
	if len(parts) == 0 {
		return "all"
	}
	return strings.Join(parts, " and ")
}

func retainFor(l *adminv1.NamespaceLimits) time.Duration {
	return time.Duration(l.GetRetainForUs()) * time.Microsecond
}
