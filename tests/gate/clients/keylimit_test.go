package clients

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
)

func TestLowerLimitsLeaveExistingKeysAccessible(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 1, Shards: 1})
		ctx, key, value := t.Context(), strings.Repeat("k", 100), strings.Repeat("v", 100)
		c.Client(t, 0).MustPut(key, value)
		c.Servers[0].Configure(func(cfg *config.Config) { cfg.MaxKeyBytes, cfg.MaxValueBytes = 64, 64 })
		nodetest.Restart(t, c.Servers[0])
		c.AwaitServed(t)

		// A new client has not learned the limits, so the node decides. Later the client does.
		for _, checkedBy := range []string{"node", "client"} {
			for _, tc := range []struct {
				name string
				call func(*client.Client) (any, error)
				want error
			}{
				{"get", func(kv *client.Client) (any, error) { return kv.Get(ctx, key) }, nil},
				{"expire", func(kv *client.Client) (any, error) { return kv.Expire(ctx, key, time.Hour) }, nil},
				{"compare and get", func(kv *client.Client) (any, error) {
					return kv.Txn().If(client.KeyPresent(key)).Then(client.OpGet(key)).Else(client.OpDelete(key)).Commit(ctx)
				}, nil},
				{"scan", func(kv *client.Client) (any, error) {
					for item, err := range kv.Scan(ctx, client.Prefix(key)) {
						return item, err
					}
					return nil, client.ErrNotFound
				}, nil},
				{"put", func(kv *client.Client) (any, error) { return kv.Put(ctx, key, nil) }, client.ErrTooLarge},
				{"add", func(kv *client.Client) (any, error) { return kv.Add(ctx, key, 1) }, client.ErrTooLarge},
				{"put in a transaction", func(kv *client.Client) (any, error) {
					return kv.Txn().Then(client.OpPut(key, nil)).Commit(ctx)
				}, client.ErrTooLarge},
				{"delete", func(kv *client.Client) (any, error) { return kv.Delete(ctx, key+"2") }, nil},
			} {
				kv, err := client.Open(ctx, "kv://n1.test:7401", client.WithDialer(c.Dial))
				if err == nil && checkedBy == "client" {
					_, err = kv.Put(ctx, "short", nil)
				}
				if err != nil {
					t.Fatal(err)
				}
				if _, err := tc.call(kv); !errors.Is(err, tc.want) {
					t.Errorf("%s, checked by the %s: got %v, want %v", tc.name, checkedBy, err, tc.want)
				}
				kv.Close()
			}
		}
		c.Client(t, 0).WantValue(key, value)
	})
}
