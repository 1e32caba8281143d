package contextfile

import (
	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/config"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

// DefaultLocalDir is where a local cluster lives that nobody chose a place for.
const DefaultLocalDir = ".ringfort-local"

// FindLocal returns the local cluster that is meant without --dir. last says that it has no context,
// and is only the most recent one.
func FindLocal(getenv func(string) string) (c *local.Cluster, last bool, err error) {
	if path, err := config.Path(getenv); err == nil {
		file, err := config.Load(path)
		if err != nil { // it may know of a cluster: nobody wants a second one instead
			return nil, false, exit.Usagef("repair or remove the context file, or pass the cluster's directory with --dir", "%w", err)
		}
		if c := ExistingLocal(file.LocalDir()); c != nil {
			return c, false, nil
		}
		if c := ExistingLocal(file.LastLocalDir); c != nil {
			return c, true, nil
		}
	}
	c, err = local.At(DefaultLocalDir)
	return c, false, err
}

// ExistingLocal is the cluster in dir, nil if there is none.
func ExistingLocal(dir string) *local.Cluster {
	if c, err := local.At(dir); err == nil && c.Exists() {
		return c
	}
	return nil
}
