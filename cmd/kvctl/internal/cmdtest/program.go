package cmdtest

import (
	"bytes"
	"context"
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/advice"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/clock"
)

// LongTimeout is a --timeout that a busy machine does not reach.
const LongTimeout = "30s"

// NewEnv returns an environment that has only the given variables, and no input.
func NewEnv(stdout, stderr io.Writer, vars map[string]string) *cmdenv.Env {
	return &cmdenv.Env{
		Stdin:   strings.NewReader(""),
		Getenv:  func(name string) string { return vars[name] },
		Clock:   clock.NewSystem(),
		Out:     &output.Printer{Stdout: stdout, Stderr: stderr},
		Cluster: &admin.Cluster{},
	}
}

// Program is a kvctl that has only the commands of these constructors.
type Program []func(*cmdenv.Env) *cobra.Command

// Run executes a command line and returns its exit code.
func (p Program) Run(ctx context.Context, env *cmdenv.Env, args ...string) int {
	root := cmdline.Parent(&cobra.Command{Use: "kvctl", SilenceErrors: true, SilenceUsage: true})
	env.Bind(root)
	for _, command := range p {
		root.AddCommand(command(env))
	}
	cmdline.SetDefaults(root)
	root.SetArgs(args)
	err := root.ExecuteContext(ctx)
	return advice.Advisor{Cluster: env.Cluster}.Report(ctx, env.Out.Stderr, env.WantsErrorJSON(), err)
}

// RunAgainst runs a command line with the given endpoints, and returns its exit code and all its output.
func (p Program) RunAgainst(t *testing.T, endpoints string, args ...string) (int, string) {
	var out bytes.Buffer
	env := NewEnv(&out, &out, map[string]string{"HOME": t.TempDir()})
	code := p.Run(t.Context(), env, append(args, "--endpoints", endpoints, "--timeout", LongTimeout)...)
	return code, out.String()
}
