package drill

import (
	"errors"
	"testing"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/tests/harness"
	"github.com/ringfort/ringfort/tests/workload"
)

// application is a user that may read all keys and write under its own prefix.
type application struct {
	name    string
	options []client.Option // its credentials, for the client library
	flags   []string        // the same, for kvctl

	load *workload.Load
}

func (a *application) prefix() string { return "drill-" + a.name + "/" }

func (a *application) records() workload.Mix {
	return workload.Mix{Prefix: a.prefix() + "records/", Workers: 1}
}

// check wants every acknowledged record, and the permissions that the application had before.
func (a *application) check(t *testing.T, c *client.Client) {
	harness.Check(t, errors.Join(a.records().Check(t.Context(), a.load, c), a.load.Failed()))
	t.Logf("%s found all of its %d acknowledged records", a.name, a.load.Writes())
	_, err := c.Put(t.Context(), a.prefix()+"restored", nil)
	harness.Check(t, err)
	if _, err := c.Put(t.Context(), "elsewhere", nil); !errors.Is(err, client.ErrDenied) {
		t.Errorf("%s wrote outside its prefix: %v", a.name, err)
	}
}
