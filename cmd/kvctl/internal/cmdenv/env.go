package cmdenv

import (
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/advice"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/clock"
)

// Env is what a command gets from the program: its input and output, and the way to the cluster.
// The constructor of a command receives it before the flags are parsed, so a command reads it only
// when it runs.
type Env struct {
	Stdin   io.Reader
	Getenv  func(string) string
	Clock   clock.Clock
	Out     *output.Printer
	Cluster *admin.Cluster // has no target if the command is offline

	Flags        Flags
	Timeout      time.Duration // of one operation
	TimeoutGiven bool          // by the flag or by the environment
}

// Hint returns the advice that kvctl would print for err, so that a command can add to it.
func (e *Env) Hint(err error) string { return advice.Advisor{Cluster: e.Cluster}.Hint(err) }

// FailoverTimeout is the default limit of a request that must outlast an election or a quick
// restart, retries included.
const FailoverTimeout = 30 * time.Second

// TimeoutOr is --timeout, or what a verb takes for its default.
func (e *Env) TimeoutOr(d time.Duration) time.Duration {
	if e.TimeoutGiven {
		return e.Timeout
	}
	return d
}

// LongTimeoutOr is --timeout if it was typed: the environment's is for single calls, and too
// short for what moves data.
func (e *Env) LongTimeoutOr(cmd *cobra.Command, d time.Duration) time.Duration {
	if cmd.Flags().Changed("timeout") {
		return e.Timeout
	}
	return d
}
