package keys

import (
	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/keyspace"
)

const positionHelp = `--position reads at the moment of an earlier command with --report, so that a later page fits the
first one. The nodes keep that moment for a minute after each page. If a command loses its moment, the
exit code is 4 if the remaining keys have changed, and 14 if the history no longer tells.

`

// positionFlag is --position. Its token is empty if the flag was not given.
type positionFlag struct{ token string }

func (f *positionFlag) register(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.token, "position", "", "read at the moment of the `token` that --report has printed")
	cmdline.RefuseEmpty(cmd.Flags(), "position", "use --report for the first page")
}

func (f positionFlag) given() bool { return f.token != "" }

func (f positionFlag) options(cmd *cobra.Command) ([]client.ScanOption, error) {
	if err := keyspace.RefuseLess(cmd, "position"); err != nil || !f.given() {
		return nil, err
	}
	token, err := client.ParseToken(f.token)
	return []client.ScanOption{client.At(token)}, err
}
