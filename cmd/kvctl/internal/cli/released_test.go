package cli

import (
	"fmt"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/testing/released"
)

// TestVerbsFlagsAndExitCodesAreStillThere: scripts rely on them, with their defaults.
func TestVerbsFlagsAndExitCodesAreStillThere(t *testing.T) {
	var now []string
	var walk func(cmd *cobra.Command)
	walk = func(cmd *cobra.Command) {
		now = append(now, cmd.CommandPath())
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() == "duration" && f.DefValue == "0" {
				f.DefValue = "0s" // see cmdline.DurationVar
			}
			now = append(now, fmt.Sprintf("%s --%s -%s = %q", cmd.CommandPath(), f.Name, f.Shorthand, f.DefValue))
		})
		for _, sub := range cmd.Commands() {
			walk(sub)
		}
	}
	walk(commandTree(""))
	for name, code := range map[string]int{
		"other": exit.Other, "usage": exit.Usage, "not found": exit.NotFound, "conflict": exit.Conflict, "unavailable": exit.Unavailable,
		"timeout": exit.Timeout, "outcome unknown": exit.OutcomeUnknown, "unauthenticated": exit.Unauthenticated, "unhealthy": exit.Unhealthy,
		"differ": exit.Differ, "unverified": exit.Unverified, "no space": exit.NoSpace, "condition": exit.Condition,
		"compacted": exit.Compacted, "interrupted": exit.Interrupted,
	} {
		now = append(now, fmt.Sprintf("exit code %d: %s", code, name))
	}
	released.Check(t, "released.txt", now)
}
