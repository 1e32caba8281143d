package drill

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/tests/harness"
)

// application is a user that may read all keys and write under its own prefix.
type application struct {
	name    string
	options []client.Option // its credentials, for the client library
	flags   []string        // the same, for kvctl

	acknowledged atomic.Int64 // records 0 up to this one, exclusive
}

func (a *application) prefix() string { return "drill-" + a.name + "/" }

func (a *application) record(n int64) (key, value string) {
	return fmt.Sprintf("%s%09d", a.prefix(), n), fmt.Sprint("record ", n, " of ", a.name)
}

// write adds records until ctx ends.
func (a *application) write(ctx context.Context, t *testing.T, c *client.Client) {
	for {
		key, value := a.record(a.acknowledged.Load())
		if _, err := c.Put(ctx, key, []byte(value)); err != nil {
			if ctx.Err() == nil {
				t.Errorf("%s: %v", a.name, err)
			}
			return
		}
		a.acknowledged.Add(1)
	}
}

// check wants every acknowledged record, and the permissions that the application had before.
func (a *application) check(t *testing.T, c *client.Client) {
	var found int64
	for item, err := range c.Scan(t.Context(), client.Prefix(a.prefix()), client.ByKey()) {
		harness.Check(t, err)
		if key, value := a.record(found); item.Key != key || string(item.Value) != value {
			t.Fatalf("found %s = %q, want %s = %q", item.Key, item.Value, key, value)
		}
		found++
	}
	want := a.acknowledged.Load()
	if found != want && found != want+1 { // the write that was canceled may have been applied
		t.Fatalf("%s found %d of its %d records", a.name, found, want)
	}
	t.Logf("%s found all of its %d acknowledged records", a.name, want)
	key, value := a.record(want)
	_, err := c.Put(t.Context(), key, []byte(value))
	harness.Check(t, err)
	if _, err := c.Put(t.Context(), "elsewhere", nil); !errors.Is(err, client.ErrDenied) {
		t.Errorf("%s wrote outside its prefix: %v", a.name, err)
	}
}
