package mirror_test

import (
	"context"
	"fmt"
	"log"
	"testing"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
	"github.com/ringfort/ringfort/client/mirror"
)

// exampleT lets an example use kvtest, which needs a test.
type exampleT struct {
	testing.TB
	cleanups []func()
}

func (t *exampleT) Helper()                   {}
func (t *exampleT) Cleanup(f func())          { t.cleanups = append(t.cleanups, f) }
func (t *exampleT) Fatalf(f string, a ...any) { panic(fmt.Sprintf(f, a...)) }
func (t *exampleT) Errorf(f string, a ...any) { panic(fmt.Sprintf(f, a...)) }

// open takes the place of client.Open, with a server in memory.
func open() (c *client.Client, end func()) {
	t := new(exampleT)
	return kvtest.NewServer(t).Client(), func() {
		for i := len(t.cleanups) - 1; i >= 0; i-- {
			t.cleanups[i]()
		}
	}
}

func Example() {
	ctx := context.Background()
	c, end := open()
	defer end()
	if _, err := c.Put(ctx, "config/log-level", []byte("info")); err != nil {
		log.Fatal(err)
	}

	m := mirror.New(c, client.Prefix("config/"))
	defer m.Close()
	if err := m.Wait(ctx); err != nil {
		log.Fatal(err)
	}
	for item := range m.Snapshot().All() {
		fmt.Printf("%s = %s\n", item.Key, item.Value)
	}
	// Output: config/log-level = info
}

func ExampleMirror_Updates() {
	ctx := context.Background()
	c, end := open()
	defer end()
	m := mirror.New(c, client.Prefix("config/"))
	defer m.Close()
	if _, err := c.Put(ctx, "config/log-level", []byte("debug")); err != nil {
		log.Fatal(err)
	}

	for update, err := range m.Updates(ctx) {
		if err != nil {
			log.Fatal(err)
		}
		for _, change := range update.Changes {
			if change.New != nil {
				fmt.Printf("%s = %s\n", change.Key, change.New.Value)
				return
			}
		}
	}
	// Output: config/log-level = debug
}
