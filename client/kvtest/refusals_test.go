package kvtest_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
)

func TestC5_ARefusalEvictsTheEntry(t *testing.T) {
	ctx := t.Context()
	for name, isRefused := range map[string]func(*client.Client, client.Item) bool{
		"put": func(c *client.Client, old client.Item) bool {
			_, err := c.Put(ctx, "a", nil, client.IfVersion(old.Version))
			return errors.Is(err, client.ErrConditionFailed)
		},
		"add": func(c *client.Client, _ client.Item) bool {
			_, err := c.Add(ctx, "a", 1)
			return errors.Is(err, client.ErrNotANumber)
		},
		"comparison": func(c *client.Client, old client.Item) bool {
			r, err := c.Txn().If(client.ValueIs("a", old.Value)).Then(client.OpDelete("{a}b")).Commit(ctx)
			return err == nil && !r.Succeeded
		},
	} {
		s := kvtest.NewServer(t, kvtest.WithVirtualTime())
		c, writer := s.Client(client.WithCache(1<<20)), s.Client()
		var cached client.Item
		for _, value := range []string{"1", "new"} {
			_, err := writer.Put(ctx, "a", []byte(value))
			if err == nil {
				cached, err = c.Get(ctx, "a", client.Any())
			}
			if err != nil || string(cached.Value) != "1" {
				t.Fatalf("%s: %+v, %v", name, cached, err)
			}
		}
		if !isRefused(c, cached) {
			t.Fatalf("the %s was not refused", name)
		}
		if item, err := c.Get(ctx, "a", client.Any()); err != nil || string(item.Value) != "new" {
			t.Errorf("after the %s: %+v, %v", name, item, err)
		}
	}
}

func TestReadTimeoutAlsoBoundsASharedRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := kvtest.NewServer(t)
		c := s.Client(client.WithCache(1 << 20))
		s.FailNext(kvtest.Match{Times: kvtest.Forever}, client.ErrUnavailable)
		for _, limit := range []time.Duration{2 * time.Second, time.Second} {
			go func() {
				began := time.Now()
				if _, err := c.Get(t.Context(), "a", client.ReadTimeout(limit)); err == nil || time.Since(began) > limit {
					t.Errorf("with a limit of %v: %v after %v", limit, err, time.Since(began))
				}
			}()
			synctest.Wait()
		}
		time.Sleep(time.Minute)
	})
}
