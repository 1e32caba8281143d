package keys

import (
	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

// conditionFlags are what a write asks of the key as it is.
type conditionFlags struct {
	absent, present bool
	version         uint64
}

func (f *conditionFlags) register(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.absent, "if-absent", false, "apply only if the key does not exist")
	cmd.Flags().BoolVar(&f.present, "if-present", false, "apply only if the key exists")
	cmd.Flags().Uint64Var(&f.version, "if-version", 0, "apply only if the key exists and has this version")
}

func (f *conditionFlags) any() bool { return f.absent || f.present || f.version != 0 }

func (f *conditionFlags) options(cmd *cobra.Command) ([]client.WriteOption, error) {
	if err := cmdline.Exclusive(cmd, "if-absent", "if-present", "if-version"); err != nil {
		return nil, err
	}
	switch {
	case f.absent:
		return []client.WriteOption{client.IfAbsent()}, nil
	case f.present:
		return []client.WriteOption{client.IfPresent()}, nil
	case !cmdline.Given(cmd, "if-version"):
		return nil, nil
	case f.version == 0:
		return nil, exit.Usagef("use --if-absent to require that the key does not exist", "--if-version: 0 is not a valid version")
	}
	return []client.WriteOption{client.IfVersion(f.version)}, nil
}
