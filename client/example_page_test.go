package client_test

import (
	"context"
	"fmt"
	"log"
	"testing"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
)

// exampleT stands for the *testing.T that a test has and an example has not.
type exampleT struct {
	testing.TB
	cleanups []func()
}

func (t *exampleT) Helper()                   {}
func (t *exampleT) Cleanup(f func())          { t.cleanups = append(t.cleanups, f) }
func (t *exampleT) Fatalf(f string, a ...any) { panic(fmt.Sprintf(f, a...)) }
func (t *exampleT) Errorf(f string, a ...any) { panic(fmt.Sprintf(f, a...)) }

// openExample returns a client of a cluster in memory, and what ends both.
func openExample(opts ...client.Option) (c *client.Client, end func()) {
	t := new(exampleT)
	return kvtest.NewServer(t).Client(opts...), func() {
		for i := len(t.cleanups) - 1; i >= 0; i-- {
			t.cleanups[i]()
		}
	}
}

// A page of two sessions at a time, each from behind the last key of the one before.
func ExampleKeys_After() {
	c, end := openExample()
	defer end()
	ctx := context.Background()
	for _, user := range []string{"ann", "bob", "cleo", "dan", "eve"} {
		if _, err := c.Put(ctx, "session/"+user, nil); err != nil {
			log.Fatal(err)
		}
	}

	for last, full := "", true; full; {
		var page []string
		for item, err := range c.Scan(ctx, client.Prefix("session/").After(last), client.Limit(2)) {
			if err != nil {
				log.Fatal(err)
			}
			page, last = append(page, item.Key), item.Key
		}
		fmt.Println(page)
		full = len(page) == 2
	}
	// Output:
	// [session/ann session/bob]
	// [session/cleo session/dan]
	// [session/eve]
}

// The newest orders first, two at a time.
func ExampleStartAfter() {
	c, end := openExample()
	defer end()
	ctx := context.Background()
	for n := range 5 {
		if _, err := c.Put(ctx, fmt.Sprint("order/", n), nil); err != nil {
			log.Fatal(err)
		}
	}

	for last, full := "", true; full; {
		var page []string
		for item, err := range c.Scan(ctx, client.Prefix("order/"), client.Reverse(), client.StartAfter(last), client.Limit(2)) {
			if err != nil {
				log.Fatal(err)
			}
			page, last = append(page, item.Key), item.Key
		}
		fmt.Println(page)
		full = len(page) == 2
	}
	// Output:
	// [order/4 order/3]
	// [order/2 order/1]
	// [order/0]
}
